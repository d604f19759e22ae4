// The reports of staying handlers that cause the most work in a crowded state.
import { type CrowdedState, listOf, RUNS_NS, textJson } from './crowded-state';
import type { MeteredGroup } from './metered-group';
import { claimRuns, reportRuns, sendRun, startRun } from './run-requests';

export function endPermitOfIdleRuns(group: MeteredGroup): void {
  const permit = 'crowded';
  group.runs(RUNS_NS, { type: 'permit', permit, ttlMs: 86_400_000 });
  for (let at = 0; at < 50; at++)
    sendRun(group, RUNS_NS, { id: `permitted-${at}`, inputJson: textJson(200_000) });
  const claim = (): ReturnType<typeof claimRuns> =>
    claimRuns(group, RUNS_NS, 'permitted-', undefined, permit);
  for (let runs = claim(); runs.length > 0; runs = claim()) {
    reportRuns(group, runs, { stay: { isIdle: true, questions: [{ id: 'ok', dataJson: 'null' }] } });
  }
  const hasMore = (): boolean =>
    group
      .runs(RUNS_NS, { type: 'end_permit', permit })
      .some((result) => result.kind === 'removed' && result.hasMore);
  while (hasMore());
}

export const STAY_USES = {
  'stays of large runs': (group: MeteredGroup, { heavy }: CrowdedState): void => {
    const questions = listOf(500, (at) => ({ id: `q${at}`, dataJson: textJson(100) }));
    reportRuns(group, heavy, { stay: { isIdle: true, questions, offset: 0 } });
    reportRuns(group, heavy, { eventsJson: '{"type":"output","data":1},' });
    reportRuns(group, heavy, { end: { type: 'hand_over', delayMs: 1_000 } });
  },
  'stops of staying children': (group: MeteredGroup): void => {
    reportRuns(group, claimRuns(group, RUNS_NS, '', 'helper'), { stay: { isIdle: true, questions: [] } });
    group.runs(RUNS_NS, { type: 'stop', id: 'lead-widest' });
    group.expireDue();
    // Their leases expire.
    group.nowMs += 2 * 86_400_000;
  },
  'closed sleeps': (group: MeteredGroup): void => {
    const run = startRun(group, RUNS_NS, { id: 'races' });
    for (const type of ['sleep', 'close_sleep', 'sleep'] as const)
      reportRuns(group, [run], { starts: listOf(256, (at) => ({ type, name: `s${at}`, delayMs: 60_000 })) });
  },
};
