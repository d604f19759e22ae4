import { commitSeq, type GroupId, type ReadRequest } from '#contracts';
import type { ReadResponse } from '../protocol/reads';
import type { NamespacePage } from './engine';
import { listNamespaces } from './namespace-listing';

/**
 * Goal: a list of namespaces is complete while some of them move. Method: two groups, whose namespaces move at any moment
 * of the list.
 */
const [FIRST, SECOND] = [1 as GroupId, 2 as GroupId];
const ANY = [{ text: '', isPrefix: true }];

class Groups {
  changes = 0;
  /** The group that serves each namespace; `undefined` while it is handed over. */
  readonly serving = new Map<string, GroupId | undefined>();
  readonly moving = new Set<string>();
  /** Runs before each read. */
  meanwhile: (ns: string) => void = () => undefined;

  groupsWith(): ReadonlyMap<GroupId, string> {
    return new Map([
      [FIRST, 'first'],
      [SECOND, 'second'],
    ]);
  }

  groupOf(): GroupId {
    return SECOND;
  }

  placedIn(): readonly string[] {
    return [];
  }

  movingAmong(): readonly string[] {
    return [...this.moving];
  }

  mayServe(ns: string): boolean {
    return !ns.startsWith('elsewhere');
  }

  move(ns: string, group: GroupId): void {
    this.serving.set(ns, group);
    this.moving.delete(ns);
    this.changes += 1;
  }

  read = (request: ReadRequest): Promise<ReadResponse> => {
    if (request.kind !== 'namespaces') throw new Error(request.kind);
    const { ns, patterns, after = '', limit } = request;
    this.meanwhile(ns);
    // A read of a namespace that is handed over waits until its new group serves it.
    if (this.moving.has(ns)) this.move(ns, SECOND);
    const group = ns === 'first' ? FIRST : SECOND;
    const names = [...this.serving].flatMap(([name, one]) =>
      one === group && name > after && patterns.some(({ text, isPrefix }) => isPrefix || text === name)
        ? [name]
        : [],
    );
    const page = names.sort().slice(0, limit);
    const next = names.length > limit ? page.at(-1) : undefined;
    const namespaces = page.map((name) => ({ ns: name, objects: 1, bytes: 1 }));
    const outcome = { kind: 'namespaces', namespaces, ...(next !== undefined && { next }) } as const;
    return Promise.resolve({ outcome, commitSeq: commitSeq(0) });
  };
}

let groups: Groups;
beforeEach(() => {
  groups = new Groups();
  for (const ns of ['a', 'c', 'elsewhere', 'first']) groups.serving.set(ns, FIRST);
  for (const ns of ['b', 'd', 'second']) groups.serving.set(ns, SECOND);
});

const list = (limit = 10, after?: string): Promise<NamespacePage> =>
  listNamespaces({ patterns: ANY, limit, after }, groups, groups.read);
const namesOf = ({ namespaces }: NamespacePage): readonly string[] => namespaces.map(({ ns }) => ns);

it('merges the groups in order, page by page, without namespaces that may not be served here', async () => {
  const names: string[] = [];
  let after: string | undefined;
  do {
    const page = await list(2, after);
    names.push(...namesOf(page));
    after = page.next;
  } while (after !== undefined);
  expect(names).toEqual(['a', 'b', 'c', 'd', 'first', 'second']);
});

it('contains a namespace that neither group serves during the handover', async () => {
  groups.serving.set('c', undefined);
  groups.moving.add('c');
  expect(namesOf(await list())).toEqual(['a', 'b', 'c', 'd', 'first', 'second']);
  expect(groups.moving.size).toBe(0);
});

it('does not wait for a moving namespace of another page', async () => {
  groups.serving.set('c', undefined);
  groups.moving.add('c');
  expect(namesOf(await list(2))).toEqual(['a', 'b']);
  expect(namesOf(await list(9, 'c'))).toEqual(['d', 'first', 'second']);
  expect(groups.moving.size).toBe(1);
});

it('contains a namespace that moved completely during the list', async () => {
  let isFirstRound = true;
  groups.meanwhile = (ns) => {
    if (ns === 'first' && isFirstRound) groups.serving.set('a', undefined);
    if (ns === 'second' && isFirstRound) queueMicrotask(() => groups.move('a', SECOND));
    if (ns === 'second') isFirstRound = false;
  };
  expect(namesOf(await list())).toEqual(['a', 'b', 'c', 'd', 'first', 'second']);
  expect(groups.changes).toBe(1);
});
