import { MeteredGroup, reportRuns, sendRun, startRun } from '#testkit';
import { evaluateRead, hasRunIndex, nextFirstQueue, RowsOfNamespace, Rules, Table } from '../index';

/**
 * Goal: the runs that a release without the index has stored get the same rows in it as later ones. Method: two groups
 * apply the same commands, one with the index from the start. The other begins it in the middle, in several steps.
 */
const RUNS = 200;
const INDEX = { gte: Uint8Array.of(Table.freeQueues), lt: Uint8Array.of(Table.runBackfill + 1) };
const PATTERNS = [{ text: '', isPrefix: true }];

const beginIndex = (group: MeteredGroup): unknown => group.succeed({ kind: 'rules', version: Rules.budget });
const indexOf = (group: MeteredGroup) => [...group.store.scan(INDEX)];

function storeRuns(group: MeteredGroup): void {
  const other = { op: 'put', id: 'runs/other', type: 't', bodyJson: '0', tags: {}, parents: [] } as const;
  for (const ns of ['a', 'without-runs', 'b']) group.succeed({ kind: 'write', ns, operations: [other] });
  for (const ns of ['a', 'b']) {
    reportRuns(group, [startRun(group, ns, { id: 'done' })], { end: { type: 'done', outputJson: 'null' } });
    startRun(group, ns, { id: 'running', agent: 'chat' });
    for (let at = 0; at < RUNS; at++) sendRun(group, ns, { id: `r${at}` });
  }
}

/** Changes runs before and behind the progress of the first step. */
function changeRuns(group: MeteredGroup): void {
  for (const ns of ['a', 'b']) for (const id of ['r0', 'r99']) group.runs(ns, { type: 'stop', id });
}

it('indexes stored runs in steps, while they change', () => {
  const [early, late] = [new MeteredGroup(), new MeteredGroup()];
  beginIndex(early);
  late.nowMs = early.nowMs;
  storeRuns(early);
  storeRuns(late);
  expect([indexOf(late), hasRunIndex(late.store)]).toEqual([[], false]);
  beginIndex(late);
  early.nowMs = late.nowMs;
  expect(hasRunIndex(late.store)).toBe(false);
  changeRuns(early);
  changeRuns(late);
  late.expireDue();
  expect(hasRunIndex(late.store)).toBe(true);
  expect(indexOf(late)).toEqual(indexOf(early));

  const counts = evaluateRead(late.store, {
    kind: 'runCounts',
    ns: 'a',
    patterns: [{ text: 'b', isPrefix: false }],
  });
  expect(counts).toMatchObject({
    counts: [
      { state: 'queued', count: RUNS - 2 },
      { state: 'running', agent: 'chat', count: 1 },
      { state: 'done', count: 1 },
      { state: 'stopped', count: 2 },
    ],
  });
  expect(nextFirstQueue(late.store, undefined)?.id).toBe('runs/queue/r1');
  const done = evaluateRead(late.store, {
    kind: 'runs',
    ns: 'a',
    patterns: PATTERNS,
    status: 'done',
    limit: 9,
  });
  expect(done).toMatchObject({ found: [{ ns: 'b' }, { ns: 'a' }] });
});

it('counts the rows of the index among those of their namespace, which a pin erases from snapshots', () => {
  const group = new MeteredGroup();
  beginIndex(group);
  storeRuns(group);
  const ofA = new RowsOfNamespace('a');
  for (const [key, value] of group.store.scan({ gte: Uint8Array.of(0), lt: Uint8Array.of(0xff) }))
    ofA.learn(key, value);
  expect(indexOf(group).filter(([key]) => ofA.has(key))).toHaveLength(indexOf(group).length / 2);
});
