/**
 * Goal: an erasure includes the conversations of its descendants, and nothing of another user. Method: runs delegate in a
 * chain, each child stores objects with the ids of every adapter, and a search of all rows looks for the users' words.
 */
import { type ErasureFilter, RUN_IDS, type Tags } from '#contracts';
import { claimRuns, type HeldRun, MeteredGroup, reportRuns, sha256, startRun } from '#testkit';
import { nextRowErasure, readNamespace, Rules, SnapshotErasure } from '..';

const ns = 'a';
const MONTH_MS = 30 * 86_400_000;
const ADA = { prefix: 'thread/ada/', runsOf: 'ada' };

let group: MeteredGroup;
beforeEach(() => {
  group = new MeteredGroup();
});
const upgrade = (): unknown => group.succeed({ kind: 'rules', version: Rules.budget });

function put(id: string, words: string, tags: Tags = {}): void {
  const operation = { op: 'put', id, type: 'object', bodyJson: `"${words}"`, tags, parents: [] } as const;
  const idempotency = { key: `${group.commitSeq}`, fingerprint: '' };
  group.succeed({ kind: 'write', ns, operations: [operation], idempotency, countsHistory: true });
}

function converse(thread: string, words: string): void {
  put(`thread/${thread}/c//~`, words);
  for (const session of [
    thread,
    `${thread}-critic`,
    `sub${thread}`,
    `chat/${thread}`,
    `session/app/user/${thread}`,
  ])
    for (const rest of ['head', 'log/g/chunk/0']) put(`${session}/${rest}`, words);
  const generated = `project/session-${group.commitSeq}`;
  put(`${generated}/main/head`, words, { run_thread: thread });
  put(`${generated}/sub-a/log/g/chunk/0`, words);
}

function call(parent: HeldRun, words: string): HeldRun {
  const agent = `agent-${group.commitSeq}`;
  reportRuns(group, [parent], { starts: [{ type: 'child', name: agent, agent, inputJson: `"${words}"` }] });
  return claimRuns(group, ns, '', agent)[0]!;
}

/** Finishes a run with three generations below it, and returns their threads. The second one stores no conversation. */
function delegate(thread: string, id: string, words = id): string[] {
  const runs = [startRun(group, ns, { id, thread })];
  for (const depth of [1, 2, 3]) {
    runs.push(call(runs.at(-1)!, `WORDS-${words}-${depth}`));
    if (depth !== 2) converse(runs.at(-1)!.id, `WORDS-${words}-${depth}`);
  }
  for (const run of [...runs].reverse()) reportRuns(group, [run], { end: { type: 'done', outputJson: '1' } });
  return runs.slice(1).map((run) => run.id);
}

function expireRuns(): void {
  group.nowMs += MONTH_MS;
  group.expireDue();
  expect(group.objects(ns, RUN_IDS.all)).toEqual([]);
}

function forgetRuns(): void {
  expireRuns();
  put('later', '');
  group.succeed({ kind: 'compact', retentionMs: 0, retentionCommits: 0, limit: 10_000 });
  expect(allRows()).not.toContain('parent_name');
}

function erase(filter: ErasureFilter, beforeStep = (): unknown => undefined): void {
  group.succeed({ kind: 'erasure', ns, filter, digestsKeys: true, coversStreams: true });
  const id = group.commitSeq;
  while (nextRowErasure(group.store, readNamespace(group.store, ns)!.number)) {
    beforeStep();
    group.succeed({ kind: 'erasureStep', ns, id, limit: 7, limitBytes: 1e6 });
    group.expireDue();
  }
}

function allRows(): string {
  const rows = group.store.scan({ gte: Uint8Array.of(0), lt: Uint8Array.of(0xfe) });
  return Buffer.concat([...rows].flat()).toString('latin1');
}

const wordsLeft = (): string[] => [...new Set(allRows().match(/(?<=WORDS-)[\w-]+/g))].sort();

it.each([ADA, { prefix: 'runs/', tags: { thread: 'ada' } }])(
  'follows %j after its runs are gone',
  (filter) => {
    upgrade();
    const [child] = delegate('ada', 'ada');
    delegate(child!, 'follow-up');
    delegate('bo', 'bo');
    put(`invoices/${child}`, 'WORDS-invoice');
    forgetRuns();
    const ofBo = () => group.objects(ns).filter(({ body }) => JSON.stringify(body).includes('-bo-'));
    const before = ofBo();
    erase(filter);
    expect(wordsLeft()).toEqual(['bo-1', 'bo-3', 'invoice']);
    expect(ofBo()).toEqual(before);
  },
);

it('gives children ids of the released form', () => {
  upgrade();
  for (const id of delegate('ada', 'ada')) expect(id).toMatch(/^[0-9a-f]{32}$/);
});

it('keeps the ancestors of an erased child', () => {
  upgrade();
  const [, middle] = delegate('ada', 'ada');
  expireRuns();
  erase({ prefix: `thread/${middle}/`, runsOf: middle });
  expect(wordsLeft()).toEqual(['ada-1']);
});

it('follows a single run, but not its earlier versions or the other runs of its thread', () => {
  upgrade();
  for (const id of ['first', 'second']) delegate('ada', id);
  erase({ prefix: 'runs/run/second', tags: { status: 'running' } });
  erase({ prefix: 'runs/run/first' });
  expect(wordsLeft()).toEqual(['second-1', 'second-2', 'second-3']);
});

it.each(['ada', 'bo'])(
  'follows children of 0.3, and spares those of %s, whose run had the same id',
  (spared) => {
    for (const user of ['ada', 'bo']) {
      expect(delegate(user, 'message-1', user)[0]).toHaveLength(32);
      expireRuns();
    }
    upgrade();
    erase({ prefix: 'none/', runsOf: spared === 'ada' ? 'bo' : 'ada' });
    expect(wordsLeft()).toEqual([1, 2, 3].map((depth) => `${spared}-${depth}`));
  },
);

it('gives a parent the outcomes of its children from before and after the upgrade', () => {
  const parent = startRun(group, ns, { id: 'ada' });
  const first = call(parent, '');
  upgrade();
  reportRuns(group, [first, call(parent, '')], { end: { type: 'done', outputJson: '1' } });
  expect(group.objects(ns, 'runs/run/ada')[0]!.body['children']).toEqual([]);
});

it('includes the writes of a child until it is fenced, and spares the next run of the thread', () => {
  upgrade();
  const child = call(startRun(group, ns, { id: 'ada' }), 'WORDS-ada');
  group.runs(ns, { type: 'terminate', thread: 'ada' });
  let next: string[] | undefined;
  erase(ADA, () => {
    next ??= delegate('ada', 'next');
    if (group.objects(ns, RUN_IDS.run + child.id).length > 0)
      put(`${child.id}/log/g/chunk/${group.commitSeq}`, 'WORDS-late');
  });
  expect(wordsLeft()).toEqual(['next-1', 'next-2', 'next-3']);
});

it.each([true, false])('erases the same from a snapshot (with lineage: %s)', (hasLineage) => {
  if (hasLineage) upgrade();
  delegate('ada', 'ada');
  if (hasLineage) forgetRuns();
  delegate('bo', 'bo');
  Array.from(new SnapshotErasure(group.store, ns, sha256).run([{ id: group.commitSeq + 1, filter: ADA }]));
  expect(wordsLeft()).toEqual(['bo-1', 'bo-2', 'bo-3']);
});
