/** Goal: a fork is complete or absent, whatever happens between its steps. Method: apply the steps one by one. */
import { decodeUtf8 } from '#codec';
import { type Command, type CommitSeq, type ForkStep, type PutOperation, STREAM_START } from '#contracts';
import { applyNext, MemoryStateStore } from '#testkit';
import { readApplied } from '../rows/counters';
import { hasClosingStep, nextRowErasure } from '../erasure/due-erasures';
import { readErasures } from '../rows/erasure-rows';
import { evaluateRead } from '../evaluate-read';
import { nextExpiryMs } from '../retention/next-expiry';
import { openDump } from '../snapshots/open-dump';
import { draftNumbers } from '../rows/fork-rows';

/** Two groups. */
let origin: MemoryStateStore;
let target: MemoryStateStore;
let nowMs: number;

const put = (id: string, more?: Partial<PutOperation>): PutOperation => ({
  op: 'put',
  id,
  type: 't',
  bodyJson: '{"n":1}',
  tags: {},
  parents: [],
  ...more,
});
const apply = (store: MemoryStateStore, command: Command) => applyNext(store, command, nowMs).outcome;
const step = (one: ForkStep, entries: readonly Uint8Array[] = []) =>
  apply(target, { kind: 'fork', ns: 'fork', step: one, entries });
const rowCount = (): number => [...target.scan({ gte: Uint8Array.of(2), lt: Uint8Array.of(0xff) })].length;
const objectsOf = (store: MemoryStateStore): string[] =>
  openDump(store)
    .next(Infinity)
    .map((json) => decodeUtf8(json).replace(/"ns":"\w+"/, ''));

beforeEach(() => {
  [origin, target, nowMs] = [new MemoryStateStore(), new MemoryStateStore(), 1_000];
  for (let at = 0; at < 700; at++) apply(origin, { kind: 'write', ns: 'a', operations: [put(`${at}`)] });
});

/** Builds a draft, sends each piece twice, and returns the last step. */
function copy(afterPiece: (cursor?: string) => void = () => undefined, replacedSeq = 0): ForkStep {
  const source = { ns: 'a', seq: readApplied(origin).commitSeq };
  const draft = { id: 'random', number: readApplied(target).nextNamespace };
  step({ action: 'begin', id: draft.id, source, indexes: ['$.n'] });
  let cursor: string | undefined;
  for (let piece = 0; piece === 0 || cursor !== undefined; piece++) {
    const page = evaluateRead(origin, { kind: 'copy', cursor, ...source });
    if (page.kind !== 'page') throw new Error(JSON.stringify(page));
    const add = () => step({ action: 'add', draft, piece }, page.objects);
    expect(add()).toEqual(add());
    afterPiece((cursor = page.nextCursor));
  }
  return { action: 'finish', draft, request: `request ${draft.number}`, replacedSeq };
}

/** Advances the time, and does the work of a leader. Returns the ids of expired objects. */
function wait(ms: number): readonly string[] {
  const expired: string[] = [];
  for (nowMs += ms; (nextExpiryMs(target) ?? Infinity) <= nowMs; nowMs++) {
    const { changes } = applyNext(target, { kind: 'expire', limit: 256 }, nowMs);
    expired.push(...changes.flatMap(({ events }) => events.map(({ id }) => id)));
    apply(target, { kind: 'compact', retentionMs: 0, retentionCommits: 0, limit: 256 });
  }
  return expired;
}

it('copies one position while the origin changes, and shows nothing before the last step', () => {
  const expected = objectsOf(origin);
  let written = 0;
  const finish = copy(() => {
    const operations = Array.from({ length: 200 }, (_, at) => put(`${600 + at}`));
    apply(origin, {
      kind: 'write',
      ns: 'a',
      operations: [{ op: 'delete', id: `9${written++}` }, ...operations],
    });
    expect(objectsOf(target)).toEqual([]);
  });
  expect(written).toBeGreaterThan(2);
  expect(step(finish)).toEqual(step(finish));
  expect(objectsOf(target)).toEqual(expected);
  expect(readApplied(target).commitSeq).toBeGreaterThan(700);
});

it('removes all rows of an abandoned draft, which can then not be finished', () => {
  const finish = copy();
  wait(60_000);
  expect(rowCount()).toBe(0);
  expect(step(finish)).toMatchObject({ code: 'not_ready' });
});

it('lets an erasure of the target wait until the draft is removed', () => {
  const finish = copy();
  apply(target, { kind: 'erasure', ns: 'fork', filter: {} });
  expect(step(finish)).toMatchObject({ code: 'namespace_not_empty' });
  const erase = (): unknown => {
    const erasure = () => ({ ...readErasures(target, 2)[0]!, snapshots: [] });
    while (nextRowErasure(target, 2) ?? hasClosingStep(target, { ns: 'fork', number: 2, erasure: erasure() }))
      apply(target, { kind: 'erasureStep', ns: 'fork', id: 1, limit: 256, limitBytes: 1e6 });
    return readErasures(target, 2)[0]?.phase;
  };
  expect(erase()).toBe('marks');
  wait(60_000);
  expect(erase()).toBe('files');
});

it('gives the name to the first of two drafts', () => {
  const [first, second] = [copy(), copy()];
  expect(step(second).kind).toBe('done');
  expect(step(first)).toMatchObject({ code: 'namespace_not_empty' });
});

it('replaces an emptied namespace, and removes its history', () => {
  step(copy());
  const ids = Array.from({ length: 700 }, (_, at) => `${at}`);
  apply(target, { kind: 'write', ns: 'fork', operations: ids.map((id) => ({ op: 'delete', id })) });
  expect(step(copy(undefined, readApplied(target).commitSeq)).kind).toBe('done');
  wait(1);
  expect(draftNumbers(target)).toEqual([]);
  expect(objectsOf(target)).toEqual(objectsOf(origin));
  // Each object has a head, a version and two index rows.
  expect(Math.floor(rowCount() / 10)).toBe((4 * 700) / 10);
});

it('expires objects of a draft once it has its name', () => {
  apply(origin, { kind: 'write', ns: 'a', operations: [put('brief', { ttlSeconds: 1 })] });
  const finish = copy();
  expect(wait(5_000)).toEqual([]);
  step(finish);
  expect(wait(1)).toEqual(['brief']);
});

it('ends the copy of a growing stream, and omits a stream that is deleted during its copy', () => {
  const content = {
    contentType: 'text/plain',
    data: new Uint8Array(200_000),
    isClosed: false,
    isLast: false,
  };
  for (const id of ['deleted', 'growing'])
    apply(origin, {
      kind: 'streams',
      ns: 'a',
      operations: [
        { op: 'create', id, ...content },
        { op: 'append', id, ...content },
      ],
    });
  const finish = copy((cursor = '') => {
    if (cursor.includes('deleted'))
      apply(origin, { kind: 'streams', ns: 'a', operations: [{ op: 'delete', id: 'deleted' }] });
    if (cursor.includes('growing'))
      apply(origin, { kind: 'streams', ns: 'a', operations: [{ op: 'append', id: 'growing', ...content }] });
  });
  expect(step(finish)).toMatchObject({ results: [{ origin: { copied: { streams: 1 } } }] });
  expect(evaluateRead(target, { kind: 'streams', ns: 'fork', limit: 9 })).toMatchObject({ ids: ['growing'] });
  const page = evaluateRead(target, {
    kind: 'stream',
    ns: 'fork',
    id: 'growing',
    from: STREAM_START,
    maxBytes: 1e6,
  });
  expect(page.kind === 'stream' && Buffer.concat(page.data).length).toBe(400_000);
});

it('applies nothing of a merge that a write or another merge has overtaken, and lets it be repeated', () => {
  apply(origin, { kind: 'fork', ns: 'a', step: { action: 'link', fork: 'fork' }, entries: [] });
  const counts = { added: 0, changed: 2, removed: 0, conflicts: 0 };
  const merge = (key: string, version: number) =>
    apply(origin, {
      kind: 'write',
      ns: 'a',
      operations: [put('1'), put('0', { ifMatch: version as CommitSeq })],
      merge: { link: { ns: 'fork', mergedSeq: 0 }, seq: 9, counts },
      idempotency: { key, fingerprint: 'same' },
    });
  expect(merge('first', 2)).toMatchObject({ commitSeq: 700, results: [] });
  expect(merge('first', 1)).toMatchObject({ commitSeq: 701, results: [{ counts }] });
  expect(merge('second', 701)).toMatchObject({ commitSeq: 701, results: [] });
});
