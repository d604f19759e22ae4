import { type Command, commitSeq, type EffectTry, type TimelineItem } from '#contracts';
import {
  claimRuns,
  type HeldRun,
  listOf,
  MeteredGroup,
  reportRuns,
  sendRun,
  sha256,
  startRun,
} from '#testkit';
import { evaluateRead, exportRows, Rules, SnapshotErasure } from '../index';
import { decodeRows } from '../moves/portable-rows';
import { Table } from '../store/format';
import { tableRange } from '../store/keys';

/** Goal: a timeline is small, has a limit, and ends with its run. Method: commands on one group, and a look at its rows. */
const NS = 'a';
const DONE = { end: { type: 'done', outputJson: 'null' } } as const;

let group: MeteredGroup;
beforeEach(() => {
  group = new MeteredGroup();
  group.succeed({ kind: 'rules', version: Rules.runErrors });
});

const rows = (): Uint8Array[] => [...group.store.scan(tableRange(Table.timelines))].flat();
const storedBytes = (): number => Buffer.concat(rows()).length;
const tryOf = (name: string): EffectTry => ({ name, ms: 0, agoMs: 0 });

function itemsOf(id: string): readonly TimelineItem[] {
  const outcome = evaluateRead(group.store, { kind: 'runTimeline', ns: NS, id });
  return outcome.kind === 'runTimeline' ? outcome.items : [];
}

function work(run: HeldRun, effects: number): void {
  for (let done = 0; done < effects; done += 1_000) {
    group.nowMs += 1_000;
    reportRuns(group, [run], { tries: listOf(1_000, (at) => tryOf(`step ${done + at}`)) });
  }
}

it('needs less than 150 bytes for a run with three steps', () => {
  const run = startRun(group, NS, { id: '3f0c9a52-7d1e-4b6a-9c58-0e2f4a6b8d10' });
  for (const name of ['classify', 'retrieve', 'summarize']) {
    group.nowMs += 2_000;
    reportRuns(group, [run], { tries: [{ name, ms: 1_500, agoMs: 3 }], results: [{ name, valueJson: '1' }] });
  }
  reportRuns(group, [run], DONE);
  expect(itemsOf(run.id).map(({ type }) => type)).toEqual(['queue', 'attempt', 'effect', 'effect', 'effect']);
  expect(storedBytes()).toBeLessThan(150);
});

it('lists a result without a try, unless it is a checkpoint', () => {
  const run = startRun(group, NS, { id: 'a' });
  const replayJson = '{"checkpoint":true}';
  const results = [
    { name: 'saved', valueJson: '1', replayJson },
    { name: 'missing', call: '1', valueJson: '{"message":"not stored"}', replayJson },
    { name: 'tool', valueJson: '1', replayJson: '{"other":{"checkpoint":true}}' },
  ];
  reportRuns(group, [run], { results });
  expect(itemsOf('a').filter(({ type }) => type === 'effect')).toMatchObject([{ name: 'tool' }]);
});

it('keeps the beginning, the last error and the end of a long run', () => {
  let run = startRun(group, NS, { id: 'long' });
  for (const error of ['first', 'last']) {
    work(run, 4_000);
    reportRuns(group, [run], { end: { type: 'retry', error } });
    run = claimRuns(group, NS, 'long')[0]!;
  }
  work(run, 4_000);
  reportRuns(group, [run], DONE);
  const items = itemsOf('long');
  expect(items.filter(({ type }) => type === 'attempt')).toMatchObject([
    { name: '2', error: 'last' },
    { name: '3', error: null, endMs: group.nowMs },
  ]);
  expect([items[0]?.type, items.at(-1)?.name]).toEqual(['queue', 'step 3999']);
  expect(items.filter(({ followsGap }) => followsGap)).toHaveLength(2);
  expect(storedBytes()).toBeLessThan(36 * 1_024);
});

it.each(['', '    | '])('keeps the message of a long Python traceback with the margin %j', (margin) => {
  const frames = listOf(20, (at) => `  File "/app/agent.py", line ${at}, in handle\n    call_model()\n`).join(
    '',
  );
  const traceback = `Traceback (most recent call last):\n${frames}ValueError: 429 from the model`;
  const error = traceback.replace(/^/gm, margin);
  reportRuns(group, [startRun(group, NS, { id: 'a' })], { end: { type: 'fail', error } });
  expect(itemsOf('a').at(-1)?.error).toBe('ValueError: 429 from the model');
});

it('ends the wait for max_running with the deletion of the running run', () => {
  const claim = (thread: string): void => {
    const candidates = group
      .objects(NS, `runs/queue/${thread}`)
      .map(({ id, commit_seq: seq }) => ({ id, commitSeq: commitSeq(seq) }));
    const settings = { owner: 'worker', ttlMs: 60_000, maxAttempts: 5, retryDelayMs: 0, maxRunning: 1 };
    group.runs(NS, { type: 'claim', candidates, ...settings });
  };
  for (const id of ['a', 'b']) sendRun(group, NS, { id });
  claim('a');
  group.nowMs += 500;
  group.succeed({ kind: 'write', ns: NS, operations: [{ op: 'delete', id: 'runs/run/a' }] });
  group.nowMs += 1_500;
  claim('b');
  const queued = itemsOf('b').filter(({ type }) => type === 'queue');
  // Each command takes a millisecond.
  expect(queued.map(({ reason, startMs, endMs }) => [reason, endMs! - startMs])).toEqual([
    ['no_worker', 1],
    ['limit', 501],
    ['no_worker', 1_501],
  ]);
});

describe('the rows of a timeline', () => {
  beforeEach(() => {
    const run = startRun(group, NS, { id: 'a', retentionSeconds: 60 });
    work(run, 4_000);
    reportRuns(group, [run], { end: { type: 'fail', error: 'secret' } });
    expect(Buffer.concat(rows()).includes('secret')).toBe(true);
  });

  it('expire with their run', () => {
    group.nowMs += 120_000;
    group.expireDue();
    expect(rows()).toEqual([]);
  });

  it("don't pass to a run that replaces an expired one", () => {
    group.nowMs += 120_000;
    sendRun(group, NS, { id: 'a' });
    expect([itemsOf('a').length, rows().length]).toEqual([1, 2]);
  });

  it('are deleted with their run', () => {
    const deletion: Command = { kind: 'write', ns: NS, operations: [{ op: 'delete', id: 'runs/run/a' }] };
    group.succeed(deletion);
    expect(rows()).toEqual([]);
  });

  it.each([{ thread: 'a' }, { status: 'running' }])('are erased with the versions that match %j', (tags) => {
    const selection = { id: group.commitSeq + 1, filter: { tags: tags as Record<string, string> } };
    Array.from(new SnapshotErasure(group.store, NS, sha256).run([selection]));
    expect(rows()).toEqual([]);
  });

  it('move with their namespace', () => {
    const exported = [...decodeRows(exportRows(group.store, NS, undefined, 1e7).rows)];
    expect(exported.filter(({ table }) => table === Table.timelines)).toHaveLength(rows().length / 2);
  });
});

it('is coarse for the part of a run before rules 3', () => {
  group = new MeteredGroup();
  group.succeed({ kind: 'rules', version: Rules.budget });
  sendRun(group, NS, { id: 'old' });
  group.nowMs += 1_000;
  const [run] = claimRuns(group, NS, 'old');
  const claimedMs = group.nowMs;
  reportRuns(group, [run!], { tries: [tryOf('ignored')] });
  const before = [
    { type: 'queue', isCoarse: true, endMs: claimedMs },
    { type: 'attempt', name: '1', startMs: claimedMs },
  ];
  expect([rows(), itemsOf('old')]).toMatchObject([[], before]);
  group.succeed({ kind: 'rules', version: Rules.runErrors });
  group.nowMs += 1_000;
  reportRuns(group, [run!], { tries: [tryOf('new')], ...DONE });
  expect(itemsOf('old')).toMatchObject([...before, { type: 'effect', name: 'new' }]);
});
