import { claimRuns, MeteredGroup, reportRuns, startRun } from '#testkit';
import { readApplied, Rules } from '../index';

/**
 * Goal: a log without the rules of this release has the same effect as on a node of 0.3. Method: the same commands with and
 * without those rules. The claims have a listener.
 */
describe.each([false, true])('with the rules of this release: %s', (hasRules) => {
  let group: MeteredGroup;
  beforeEach(() => {
    group = new MeteredGroup();
    if (hasRules) group.succeed({ kind: 'rules', version: Rules.budget });
  });

  it('stores the listener of a claim only with them', () => {
    startRun(group, 'a', { id: 'job' });
    expect(JSON.stringify(group.objects('a')).includes('listener')).toBe(hasRules);
  });

  it('takes a commit position for a report without events or changes only without them', () => {
    const started = startRun(group, 'a', { id: 'job' });
    const { commitSeq } = readApplied(group.store);
    reportRuns(group, [started], { hasProgressed: true });
    expect(readApplied(group.store).commitSeq - commitSeq).toBe(Number(!hasRules));
  });

  it('acts on a stay that a client has written only with them', () => {
    const questions = [{ id: 'ok', dataJson: '1' }];
    reportRuns(group, [startRun(group, 'a', { id: 'job' })], { end: { type: 'wait', questions } });
    const patch = {
      format: 'merge',
      patchJson: '{"body":{"stay":{"replay":true}}}',
      limitBytes: 1e6,
    } as const;
    group.succeed({ kind: 'write', ns: 'a', operations: [{ op: 'patch', id: 'runs/run/job', ...patch }] });
    expect(claimRuns(group, 'a', 'job')).toHaveLength(Number(hasRules));
  });
});

it.each([
  { delayMs: 0, outcomes: 1 },
  { delayMs: 60_000, outcomes: 0 },
])('stores $outcomes outcomes with a wake during a sleep of $delayMs ms', ({ delayMs, outcomes }) => {
  const group = new MeteredGroup();
  group.succeed({ kind: 'rules', version: Rules.runErrors });
  const started = startRun(group, 'a', { id: 'job' });
  const starts = [{ type: 'sleep', name: 'nap', delayMs }] as const;
  reportRuns(group, [started], { starts, stay: { isIdle: true, questions: [] } });
  reportRuns(group, [started], { stay: { isIdle: false, questions: [] } });
  const stored = JSON.stringify(group.objects('a'));
  expect(stored.split('"kind":"sleep"')).toHaveLength(outcomes + 1);
  expect(stored).toContain('"status":"running"');
});
