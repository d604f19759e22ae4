import { setTimeout as delay } from 'node:timers/promises';
import type { Sdk } from './packages';

/** Reads acknowledged data again, and describes the difference if there is one. */
export type Check = () => Promise<string | undefined>;

interface Entry {
  readonly kind: string;
  /** No write of the entry was sent before this time. */
  readonly startMs: number;
  readonly check: Check;
}

/** Only ends a hang. */
export const PATIENCE_MS = 300_000;
const PAUSE_MS = 250;
const PRINTED_FAULTS = 20;
/** After a flood, the nodes have this long to free their disks. */
const RECOVERY_MS = 30_000;

/** The state of the cluster that explains an error: it is slow or unavailable, or it refuses writes with 507. */
export type Cause = 'outage' | 'full disk';

export function causeOf(sdk: Sdk, error: unknown): Cause | undefined {
  if (error instanceof sdk.ApiError && error.code === 'storage_full') return 'full disk';
  const { ConnectionError, TimeoutError, UnavailableError, RateLimitedError, OutcomeUnknownError } = sdk;
  const outages = [ConnectionError, TimeoutError, UnavailableError, RateLimitedError, OutcomeUnknownError];
  const isOutage = [...outages, sdk.LeaseLostError, sdk.FenceStaleError].some(
    (type) => error instanceof type,
  );
  return isOutage ? 'outage' : undefined;
}

/** Collects the faults of a run, and checks acknowledged writes one period later: after a kill and a flood. */
export class Ledger {
  /** Time to live of the data. It leaves at least two minutes for a late check. */
  readonly ttlSeconds: number;
  readonly checked = new Map<string, number>();
  faults = 0;
  /** Calls that failed because the cluster was busy or unavailable for longer than the SDK retries. */
  failedCalls = 0;
  /** Writes that got 507 because a flood had filled a disk. */
  refusedWrites = 0;
  /** Checks that came so late that the data was allowed to be gone. */
  lateChecks = 0;
  /** The current fault of one node. While it is set, no call may fail. */
  sickness: string | undefined;
  private readonly entries: Entry[] = [];
  private mayBeFullUntilMs = 0;

  constructor(
    private readonly sdk: Sdk,
    private readonly periodSeconds: number,
  ) {
    this.ttlSeconds = periodSeconds + 120;
  }

  fault(text: string): void {
    if (++this.faults <= PRINTED_FAULTS) console.log(`FAULT: ${text}`);
  }

  /** Runs work that writes as fast as it can. Its log may fill the disks for a while. */
  async flooding<Result>(work: () => Promise<Result>): Promise<Result> {
    this.mayBeFullUntilMs = Infinity;
    return work().finally(() => (this.mayBeFullUntilMs = performance.now() + RECOVERY_MS));
  }

  /** Records an error, and returns whether it is transient. */
  tolerate(kind: string, error: unknown): boolean {
    const cause = causeOf(this.sdk, error);
    this.failedCall(`${kind}: ${error instanceof Error ? error.stack : String(error)}`, cause);
    return cause !== undefined;
  }

  /** Counts an outage or a full disk, which a flood can cause. Any other error is a fault, and so is each during a sickness. */
  failedCall(text: string, cause: Cause | undefined): void {
    if (this.sickness !== undefined) this.fault(`${this.sickness}: ${text}`);
    else if (cause === 'outage') this.failedCalls++;
    else if (cause === undefined) this.fault(text);
    else if (performance.now() < this.mayBeFullUntilMs) this.refusedWrites++;
    else this.fault(`a disk is full without a flood: ${text}`);
  }

  /** Repeats a call after transient errors. A write must be idempotent, because a call that failed may have taken effect. */
  async persist<Result>(kind: string, call: () => Promise<Result>): Promise<Result> {
    const deadlineMs = performance.now() + PATIENCE_MS;
    for (;;) {
      try {
        return await call();
      } catch (error) {
        if (causeOf(this.sdk, error) === undefined || performance.now() > deadlineMs) throw error;
        this.tolerate(kind, error);
        await delay(PAUSE_MS);
      }
    }
  }

  /** Counts a check, or reports its first problem. */
  judge(kind: string, ...problems: readonly (string | undefined)[]): void {
    const problem = problems.find(Boolean);
    if (problem === undefined) this.count(kind);
    else this.fault(`${kind}: ${problem}`);
  }

  add(entry: Entry): void {
    this.entries.push(entry);
  }

  count(kind: string, checks = 1): void {
    this.checked.set(kind, (this.checked.get(kind) ?? 0) + checks);
  }

  /** Checks each entry when it is due. After `end`, checks all remaining ones. */
  async audit(end: AbortSignal): Promise<void> {
    while (!end.aborted || this.entries.length > 0) {
      const isDue =
        end.aborted || Date.now() > (this.entries[0]?.startMs ?? Infinity) + this.periodSeconds * 1_000;
      const entry = isDue ? this.entries.shift() : undefined;
      if (entry === undefined) await delay(PAUSE_MS);
      else if (!(await this.verify(entry))) this.entries.push(entry);
    }
  }

  /** Runs a check. Returns false if it must be repeated. */
  private async verify({ kind, startMs, check }: Entry): Promise<boolean> {
    const isLate = (): boolean => Date.now() >= startMs + this.ttlSeconds * 1_000;
    try {
      const difference = isLate() ? undefined : await check();
      if (isLate()) this.lateChecks++;
      else this.judge(kind, difference);
      return true;
    } catch (error) {
      return !isLate() && !this.tolerate(kind, error);
    }
  }
}
