// The requests of callers and workers of runs, as commands.
import { type CommitSeq, LIMITS, RUN_IDS, type RunReport, type SendRun, type WaitStart } from '#contracts';
import { sha256 } from '../state-replay';
import type { MeteredGroup } from './metered-group';

/** A run that a worker has claimed, and the number of its next report. */
export interface HeldRun {
  readonly ns: string;
  readonly id: string;
  readonly token: number;
  seq: number;
}

type Send = Pick<SendRun, 'id'> & Partial<SendRun>;

/** The most starts that one request of a worker can have. */
const STARTS = 256;
const LEASE_MS = 86_400_000;

/** The thread of a run is its id, unless it has another. */
export function sendRun(group: MeteredGroup, ns: string, given: Send): void {
  const key = sha256(Buffer.from(`${given.id} ${group.commitSeq}`)).slice(0, 32);
  const defaults = { thread: given.id, key, inputJson: 'null', retentionSeconds: 604_800 };
  const action = { type: 'send', ifBusy: 'queue', ...defaults, ...given } as const;
  while (group.runs(ns, action).length === 0);
}

/** Claims the first runs of the ready queues that begin with a prefix. */
export function claimRuns(
  group: MeteredGroup,
  ns: string,
  threads: string,
  agent?: string,
  permit?: string,
): HeldRun[] {
  const candidates = group
    .objects(ns, RUN_IDS.queue + threads)
    .filter(({ tags }) => tags['state'] === 'ready' && tags['agent'] === agent)
    .slice(0, LIMITS.claimObjects)
    .map(({ id, commit_seq: commitSeq }) => ({ id, commitSeq: commitSeq as CommitSeq }));
  const settings = { owner: 'worker', ttlMs: LEASE_MS, maxAttempts: 5, retryDelayMs: 0, agent, permit };
  const results = group.runs(ns, { type: 'claim', candidates, listener: 'worker', ...settings });
  return results.flatMap((result, at) => {
    const next = results[at + 1];
    if (result.kind !== 'object' || next?.kind !== 'lease') return [];
    const { id } = JSON.parse(Buffer.from(result.json).toString()) as { readonly id: string };
    return [{ ns, id: id.slice(RUN_IDS.run.length), token: next.lease.token, seq: 0 }];
  });
}

export function startRun(group: MeteredGroup, ns: string, given: Send): HeldRun {
  sendRun(group, ns, given);
  const held = claimRuns(group, ns, given.thread ?? given.id, given.agent).find(({ id }) => id === given.id);
  if (!held) throw new Error(`run ${given.id} has not started`);
  return held;
}

/** Returns the id of the successor. */
export function retryRun(group: MeteredGroup, ns: string, id: string): string {
  group.runs(ns, { type: 'retry', id });
  return group.objects(ns, RUN_IDS.run + id)[0]?.body['successor'] as string;
}

/** Sends the same report for several runs in one request, and repeats those that are skipped. */
export function reportRuns(group: MeteredGroup, runs: readonly HeldRun[], fields: Partial<RunReport>): void {
  for (let pending = runs; pending[0];) {
    const reports = pending.map(({ id, token, seq }) => ({
      id,
      token,
      seq,
      eventsJson: '',
      results: [],
      ...fields,
    }));
    const results = group.runs(pending[0].ns, { type: 'report', reports, limitBytes: LIMITS.bodyBytes });
    pending = pending.filter((run, at) => {
      const result = results[at];
      if (result?.kind !== 'call' || result.outcome.kind === 'rejected')
        throw new Error(`the report of ${run.id} was refused: ${JSON.stringify(result)}`);
      if (result.outcome.kind === 'done') run.seq += 1;
      return result.outcome.kind === 'skipped';
    });
  }
}

/** Starts sleeps or children, and lets the run wait for all of them. */
export function startAndWait(group: MeteredGroup, run: HeldRun, starts: readonly WaitStart[]): void {
  let bytes = 0;
  let request: WaitStart[] = [];
  for (const start of starts) {
    request.push(start);
    bytes += start.type === 'child' ? start.inputJson.length : 0;
    if (request.length < STARTS && bytes < LIMITS.bodyBytes / 2 && start !== starts.at(-1)) continue;
    reportRuns(group, [run], { starts: request });
    request = [];
    bytes = 0;
  }
  const namesOf = (kind: WaitStart['type']): string[] =>
    starts.filter(({ type }) => type === kind).map(({ name }) => name);
  const waits = { sleeps: namesOf('sleep'), children: namesOf('child') };
  reportRuns(group, [run], { end: { type: 'wait', questions: [], offset: 0, ...waits } });
}
