/**
 * Goal: a leader proposes the steps that bring indexes to their settings, and undoes no settings that it has not read
 * yet. Method: real documents in a real meta state, which the directory may lag behind, and a real state of the group.
 */
import { type Command, groupId, META_GROUP } from '#contracts';
import { readNamespace } from '#state-machine';
import { applyNext, MemoryStateStore } from '#testkit';
import { Directory } from '../../cluster/directory';
import { META_NAMESPACES, namespaceBody, type NamespaceDocument, NO_SETTINGS } from '../../cluster/documents';
import { DEFAULT_GROUP } from '../../group/default-group';
import { NamespaceOwnership } from '../../group/namespace-ownership';
import { FieldIndexing, type IndexedReplica } from './field-indexing';

const NS = 'agent://indexed';

let meta: MemoryStateStore;
let store: MemoryStateStore;
let directory: Directory;
let isAccepted: boolean;
let refreshes: number;
beforeEach(() => {
  meta = new MemoryStateStore();
  store = new MemoryStateStore();
  directory = new Directory();
  isAccepted = true;
  refreshes = 0;
});

function run(to: MemoryStateStore, command: Command): void {
  expect(applyNext(to, command).outcome.kind).toBe('done');
}

/** Writes a namespace's document, which the directory contains after its next refresh. */
function set(indexes: readonly string[], more: Partial<NamespaceDocument> = {}): void {
  const served = { ns: NS, dropped: false, group: DEFAULT_GROUP, generation: 0 };
  const document = {
    ...served,
    movingTo: undefined,
    erasing: [],
    purging: [],
    visited: [],
    ...more,
    settings: { ...NO_SETTINGS, indexes },
  };
  const put = { op: 'put', id: NS, type: 'object', tags: {}, parents: [] } as const;
  const operations = [{ ...put, bodyJson: namespaceBody(document) }];
  run(meta, { kind: 'write', ns: META_NAMESPACES.namespaces, operations });
}

function fill(count: number): void {
  const operations = Array.from({ length: count }, (_, at) => {
    return { op: 'put', id: `o${at}`, type: 't', bodyJson: `{"a":${at}}`, tags: {}, parents: [] } as const;
  });
  run(store, { kind: 'write', ns: NS, operations });
}

function refreshed(): Promise<void> {
  refreshes += 1;
  directory.refresh(meta);
  return Promise.resolve();
}

/** Returns the first command of a new leader. */
async function due(more: Partial<IndexedReplica> = {}): Promise<Command | undefined> {
  const replica = {
    group: DEFAULT_GROUP,
    isReadyLeader: true,
    store,
    ownership: new NamespaceOwnership(DEFAULT_GROUP, new Map()),
    proposals: { accepts: () => isAccepted },
    ...more,
  };
  const indexing = new FieldIndexing(replica, { directory, rowsPerStep: 128, refreshed });
  indexing.review(NS, readNamespace(store, NS));
  return (await indexing.due())[0];
}

test('proposes the missing index, then the steps of its build, then nothing', async () => {
  fill(300);
  set(['$.a']);
  directory.refresh(meta);
  const steps: string[] = [];
  for (let command = await due(); command !== undefined; command = await due()) {
    steps.push(command.kind);
    run(store, command);
  }
  expect(steps).toEqual(['indexes', 'build', 'build', 'build']);
  // The same field in another notation.
  set(["$['a']"]);
  directory.refresh(meta);
  expect(await due()).toBeUndefined();
  set([]);
  directory.refresh(meta);
  const removal = await due();
  expect(removal).toEqual({ kind: 'indexes', ns: NS, paths: [] });
});

test('does not remove an index whose settings it has not read yet', async () => {
  set(['$.a']);
  run(store, { kind: 'indexes', ns: NS, paths: ['$.a'] });
  expect(directory.namespaces.size).toBe(0);
  expect(await due()).toBeUndefined();
  expect(refreshes).toBe(1);
  expect(await due()).toBeUndefined();
  expect(refreshes).toBe(1);
});

test('ignores groups that it does not lead, moving namespaces, and namespaces of other groups', async () => {
  set(['$.a']);
  directory.refresh(meta);
  expect(await due({ isReadyLeader: false })).toBeUndefined();
  expect(await due({ group: META_GROUP })).toBeUndefined();
  expect(await due({ group: groupId(7) })).toBeUndefined();
  isAccepted = false;
  expect(await due()).toBeUndefined();
  isAccepted = true;
  set(['$.a'], { movingTo: groupId(7) });
  directory.refresh(meta);
  expect(await due()).toBeUndefined();
  set(['$.a']);
  directory.refresh(meta);
  expect(await due()).toMatchObject({ kind: 'indexes' });
});
