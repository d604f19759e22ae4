// The failures and retries that cause the most work in a crowded state.
import { LIMITS, RUN_IDS, type WaitStart } from '#contracts';
import { type CrowdedState, listOf, RUNS_NS, textJson } from './crowded-state';
import type { MeteredGroup } from './metered-group';
import { claimRuns, type HeldRun, reportRuns, retryRun, startRun } from './run-requests';

const FAIL = { end: { type: 'fail', error: 'the provider is down' } } as const;
const STARTS = 250;

function callChildren(group: MeteredGroup, parent: HeldRun): void {
  for (let first = 0; first < LIMITS.runDescendants; first += STARTS) {
    const starts = listOf(STARTS, (at): WaitStart => {
      return { type: 'child', name: `c${first + at}`, agent: 'retried', inputJson: textJson(100) };
    });
    reportRuns(group, [parent], { starts });
  }
}

function failAndContinue(group: MeteredGroup, parent: HeldRun): void {
  reportRuns(group, [parent], FAIL);
  retryRun(group, RUNS_NS, parent.id);
  for (const successor of claimRuns(group, RUNS_NS, parent.id)) callChildren(group, successor);
}

/** All children have failed. */
export function retryWideParent(group: MeteredGroup): void {
  const parent = startRun(group, RUNS_NS, { id: 'outage' });
  callChildren(group, parent);
  for (let held; (held = claimRuns(group, RUNS_NS, '', 'retried')).length > 0;) reportRuns(group, held, FAIL);
  failAndContinue(group, parent);
}

/** One command has as many results as the API puts into it, and all children start over. */
export function discardWideParent(group: MeteredGroup): void {
  const parent = startRun(group, RUNS_NS, { id: 'outage' });
  reportRuns(group, [parent], { results: listOf(256, (at) => ({ name: `e${at}`, valueJson: '1' })) });
  callChildren(group, parent);
  reportRuns(group, [parent], FAIL);
  const prefix = `${RUN_IDS.result}${String(group.objects(RUNS_NS, RUN_IDS.run + parent.id)[0]?.body['key'])}/`;
  const results = group
    .objects(RUNS_NS, prefix)
    .map(({ id }) => ({ digest: id.slice(prefix.length), name: 'e' }));
  const children = listOf(LIMITS.runDescendants, (at) => ({ id: `c${at}` }));
  const plan = { step: 'e0', order: 0, questions: [], children };
  group.runs(RUNS_NS, { type: 'discard', id: parent.id, plan, results });
  group.runs(RUNS_NS, { type: 'retry', id: parent.id, isFromStep: true });
}

export const RETRY_USES = {
  'a retry while children are being stopped': (group: MeteredGroup): void => {
    const parent = startRun(group, RUNS_NS, { id: 'outage' });
    callChildren(group, parent);
    failAndContinue(group, parent);
  },
  'a retry of large children': (group: MeteredGroup): void => {
    const parent = startRun(group, RUNS_NS, { id: 'outage' });
    const childOf = (at: number, inputJson: string): WaitStart => ({
      type: 'child',
      name: `c${at}`,
      inputJson,
    });
    for (let at = 0; at < 24; at++) reportRuns(group, [parent], { starts: [childOf(at, textJson(900_000))] });
    reportRuns(group, [parent], FAIL);
    group.expireDue();
    retryRun(group, RUNS_NS, parent.id);
    reportRuns(group, claimRuns(group, RUNS_NS, parent.id), {
      starts: listOf(24, (at) => childOf(at, 'null')),
    });
  },
  'retries and expiry of long journals': (group: MeteredGroup, { journal, heavy }: CrowdedState): void => {
    reportRuns(group, [...heavy, journal], FAIL);
    reportRuns(group, claimRuns(group, RUNS_NS, retryThread(group, journal)), FAIL);
    group.nowMs += 2 * LIMITS.runRetentionSecondsDefault * 1_000;
  },
};

function retryThread(group: MeteredGroup, { id }: HeldRun): string {
  return group.objects(RUNS_NS, `runs/run/${retryRun(group, RUNS_NS, id)}`)[0]?.body['thread'] as string;
}
