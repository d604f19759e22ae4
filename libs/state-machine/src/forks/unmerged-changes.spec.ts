/**
 * Goal: a merge reads every put and deletion of a fork, and no expiry, with and without the fork's history. Method: change a
 * fork, compact it, and read its unmerged changes.
 */
import { decodeUtf8 } from '#codec';
import type { Command, Lifetime, NamespaceOrigin, Operation } from '#contracts';
import { applyNext, MemoryStateStore } from '#testkit';
import { readApplied } from '../rows/counters';
import { evaluateRead } from '../evaluate-read';
import { idOfObject } from '../history/object-content';
import { isCompactedVersion, withDeleted } from './unmerged-changes';

let store: MemoryStateStore;
let nowMs: number;
let baseSeq: number;

const apply = (command: Command) => applyNext(store, command, nowMs);
const position = (): number => readApplied(store).commitSeq;
const write = (operation: Operation, ns = 'fork') => apply({ kind: 'write', ns, operations: [operation] });
const put = (id: string, bodyJson: string, ttlSeconds?: number, ns?: string) =>
  write({ op: 'put', id, type: 't', bodyJson, tags: {}, parents: [], ttlSeconds }, ns);
const remove = (id: string) => write({ op: 'delete', id });
const compact = () => apply({ kind: 'compact', retentionMs: 0, retentionCommits: 0, limit: 256 });

function wait(seconds: number): void {
  nowMs += 1_000 * seconds;
  apply({ kind: 'expire', limit: 256 });
}

function fork(keepsRecords: true | undefined): void {
  [store, nowMs] = [new MemoryStateStore(), 1_000];
  put('permanent', '1', undefined, 'main');
  put('brief', '1', 10, 'main');
  const source = { ns: 'main', seq: position() };
  const draft = { id: 'id', number: readApplied(store).nextNamespace };
  const page = evaluateRead(store, { kind: 'copy', ...source });
  for (const step of [
    { action: 'begin', id: draft.id, source, indexes: [] },
    { action: 'add', draft, piece: 0 },
    { action: 'finish', draft, request: 'r', replacedSeq: 0, keepsRecords },
  ] as const)
    apply({ kind: 'fork', ns: 'fork', step, entries: page.kind === 'page' ? page.objects : [] });
  baseSeq = position();
}

/** Returns the change of each id, or the code of the rejection. */
function unmerged(): unknown {
  const range = { ns: 'fork', fromSeq: baseSeq, toSeq: position(), limit: 100 };
  const page = evaluateRead(store, { kind: 'differences', isForMerge: true, ...range });
  if (page.kind !== 'page') return page.kind === 'rejected' && page.code;
  const bodyOf = (json: Uint8Array) =>
    isCompactedVersion(json)
      ? 'compacted'
      : json.length > 0
        ? (JSON.parse(decodeUtf8(json)) as { body: unknown }).body
        : null;
  const changes: Record<string, unknown> = {};
  for (let at = 0; at < page.objects.length; at += 2) {
    const pair = page.objects.slice(at, at + 2);
    changes[idOfObject(pair.find(({ length }) => length > 0)!)] = pair.map(bodyOf);
  }
  return changes;
}

beforeEach(() => fork(true));

it('omits an expiry, whatever the time to live was at the fork', () => {
  put('permanent', '1', 1);
  wait(1);
  expect(unmerged()).toEqual({});
});

it('has the deletion of an object that would have expired since', () => {
  remove('brief');
  wait(60);
  expect(unmerged()).toEqual({ brief: [1, null] });
});

it('needs no history of expiries, streams and objects that only the fork had', () => {
  put('presence', '1', 1);
  put('scratch', '1');
  put('deleted later', '1');
  remove('scratch');
  const content = { contentType: 'text/plain', data: Uint8Array.of(1), isClosed: false, isLast: false };
  apply({ kind: 'streams', ns: 'fork', operations: [{ op: 'create', id: 'log', ...content }] });
  wait(60);
  compact();
  remove('deleted later');
  put('permanent', '2');
  put('result', '3');
  expect(unmerged()).toEqual({ permanent: [1, 2], result: [null, 3] });
});

it('reports a put whose base was compacted, even if a deletion follows', () => {
  put('permanent', '2');
  compact();
  expect(unmerged()).toEqual({ permanent: ['compacted', 2] });
  remove('permanent');
  expect(unmerged()).toEqual({ permanent: ['compacted', null] });
});

it('is refused if a compacted deletion is not merged yet', () => {
  remove('permanent');
  const deletedSeq = position();
  wait(60);
  compact();
  expect(unmerged()).toBe('compacted');
  baseSeq = deletedSeq;
  expect(unmerged()).toEqual({});
});

it('is refused if an object of the last merge was deleted, and its deletion compacted', () => {
  put('merged', '1');
  baseSeq = position();
  remove('merged');
  compact();
  expect(unmerged()).toBe('compacted');
});

it('needs the whole history in a fork that does not record its deletions', () => {
  fork(undefined);
  remove('permanent');
  compact();
  expect(unmerged()).toBe('compacted');
});

it('stores few lifetimes that cover all others', () => {
  const lifetimes = Array.from({ length: 100 }, (_, at): Lifetime => [at * at + at + 5, at * at + at + 6]);
  const { deleted = [] } = withDeleted({} as NamespaceOrigin, lifetimes);
  expect(deleted).toHaveLength(32);
  expect(deleted[0]?.[0]).toBe(5);
  for (const [from, to] of lifetimes)
    expect(deleted.some((one) => one[0] <= from && to <= one[1])).toBe(true);
});
