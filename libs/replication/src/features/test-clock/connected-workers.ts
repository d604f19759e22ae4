import { type CommandOutcome, matchesPattern, type NamespacePattern, type WorkerSettings } from '#contracts';
import { expiringLeases, firstDueThreads, leasedRun } from '#state-machine';
import type { Proposal } from '../../group/proposals';
import type { Replica } from '../../group/replica';
import type { Clock } from '../../ports';
import { agentNamesOf } from '../claims/run-desk';
import { OpenAttempts } from './open-attempts';

/** A worker without a claim and without a run counts as connected for this time, because its next claim may be under way. */
const NEXT_CLAIM_MS = 2_000;
/** An outcome can cross the report that its handler is idle. The worker gets this time to report that the handler continues. */
const CROSSING_MS = 50;

export interface WorkerClaim {
  readonly patterns: readonly NamespacePattern[];
  readonly owner: string;
  readonly waitMs: number;
  readonly runs: WorkerSettings;
}

interface Worker {
  readonly patterns: readonly NamespacePattern[];
  readonly owner: string;
  readonly agents: readonly string[];
  openClaims: number;
  /** When it was first found without a claim and without a run. */
  absentSinceMs: number | undefined;
}

/** Follows the claims and reports of workers, to find the work that they have not finished at the present time. */
export class ConnectedWorkers {
  /** The number of reports so far. */
  reportCount = 0;
  private readonly workers = new Map<string, Worker>();
  /** The last report of each run whose attempt has not ended, by namespace and id. */
  private readonly lastReports = new Map<string, { readonly commitSeq: number; readonly atMs: number }>();
  private readonly attempts: OpenAttempts;

  constructor(private readonly clock: Pick<Clock, 'monotonicMs'>) {
    this.attempts = new OpenAttempts(clock);
  }

  get isEmpty(): boolean {
    return this.workers.size === 0;
  }

  /** Returns a function for the end of the claim. A client that only polls, such as a test itself, is no connected worker. */
  claimBegan({ patterns, owner, waitMs, runs }: WorkerClaim): ((hasLeft: boolean) => void) | undefined {
    if (waitMs === 0 && runs.listener === undefined) return undefined;
    const agents = agentNamesOf(runs);
    const key = JSON.stringify([patterns, owner, agents]);
    const worker = this.workers.get(key) ?? {
      patterns,
      owner,
      agents,
      openClaims: 0,
      absentSinceMs: undefined,
    };
    this.workers.set(key, worker);
    worker.openClaims += 1;
    worker.absentSinceMs = undefined;
    return (hasLeft) => {
      worker.openClaims -= 1;
      if (hasLeft && worker.openClaims === 0) this.workers.delete(key);
    };
  }

  proposed({ command }: Proposal, outcome: Promise<CommandOutcome>): void {
    const record = (result: CommandOutcome): void => {
      this.attempts.follow(command, result);
      if (command.kind !== 'runs' || command.action.type !== 'report') return;
      this.reportCount += 1;
      if (result.kind !== 'done') return;
      const last = { commitSeq: result.commitSeq, atMs: this.clock.monotonicMs() };
      for (const { id, end } of command.action.reports) {
        if (end) this.lastReports.delete(`${command.ns}\n${id}`);
        else this.lastReports.set(`${command.ns}\n${id}`, last);
      }
    };
    // The worker gets the error.
    outcome.then(record, () => undefined);
  }

  /** Returns a name for each attempt whose handler works, and for each due thread that a connected worker will claim. */
  unfinishedWork(replicas: readonly Replica[]): readonly string[] {
    const work: string[] = [];
    const holders = new Set(this.attempts.owners());
    for (const { reader, time } of replicas)
      for (const lease of expiringLeases(reader, time.nowMs())) {
        const leased = leasedRun(reader, lease);
        if (!leased) continue;
        holders.add(lease.owner);
        const { run, commitSeq } = leased;
        if (!run.isAsleep || !this.hasSeen(`${lease.ns}\n${run.id}`, commitSeq))
          work.push(`run ${run.id} in ${lease.ns} with token ${lease.token}`);
      }
    this.removeAbsent(holders);
    const workers = [...this.workers.values()];
    for (const { reader } of this.isEmpty ? [] : replicas)
      for (const { ns, agent, id } of firstDueThreads(reader))
        if (workers.some(({ patterns, agents }) => matchesPattern(ns, patterns) && agents.includes(agent)))
          work.push(`${id} in ${ns}`);
    return work;
  }

  /** A run can stay asleep after the end of one of several waits. Its worker reports after each outcome. */
  private hasSeen(runKey: string, changeSeq: number): boolean {
    const last = this.lastReports.get(runKey);
    // The node has restarted since that report.
    if (last === undefined) return true;
    return last.commitSeq >= changeSeq && this.clock.monotonicMs() - last.atMs >= CROSSING_MS;
  }

  private removeAbsent(holders: ReadonlySet<string>): void {
    const nowMs = this.clock.monotonicMs();
    for (const [key, worker] of this.workers) {
      const isPresent = worker.openClaims > 0 || holders.has(worker.owner);
      worker.absentSinceMs = isPresent ? undefined : (worker.absentSinceMs ?? nowMs);
      if (nowMs - (worker.absentSinceMs ?? nowMs) >= NEXT_CLAIM_MS) this.workers.delete(key);
    }
  }
}
