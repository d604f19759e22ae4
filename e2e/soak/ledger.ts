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

const PAUSE_MS = 250;
const PRINTED_FAULTS = 20;

/** Whether a slow or unavailable cluster explains the error. */
export function isOutage(sdk: Sdk, error: unknown): boolean {
  const { ConnectionError, TimeoutError, UnavailableError, RateLimitedError, OutcomeUnknownError } = sdk;
  const outages = [ConnectionError, TimeoutError, UnavailableError, RateLimitedError, OutcomeUnknownError];
  return [...outages, sdk.LeaseLostError, sdk.FenceStaleError].some((type) => error instanceof type);
}

/** Collects the faults of a run, and checks acknowledged writes one period later: after a kill and a flood. */
export class Ledger {
  /** Time to live of the data. It leaves at least two minutes for a late check. */
  readonly ttlSeconds: number;
  readonly checked = new Map<string, number>();
  faults = 0;
  /** Calls that failed because the cluster was busy or unavailable for longer than the SDK retries. */
  failedCalls = 0;
  /** Checks that came so late that the data was allowed to be gone. */
  lateChecks = 0;
  /** The current fault of one node. While it is set, no call may fail. */
  sickness: string | undefined;
  private readonly entries: Entry[] = [];

  constructor(
    private readonly sdk: Sdk,
    private readonly periodSeconds: number,
  ) {
    this.ttlSeconds = periodSeconds + 120;
  }

  fault(text: string): void {
    if (++this.faults <= PRINTED_FAULTS) console.log(`FAULT: ${text}`);
  }

  /** Records an error, and returns whether it is an outage. */
  tolerate(kind: string, error: unknown): boolean {
    const isTolerated = isOutage(this.sdk, error);
    this.failedCall(`${kind}: ${error instanceof Error ? error.stack : String(error)}`, isTolerated);
    return isTolerated;
  }

  /** Counts an outage, which a flood can cause. Any other error is a fault, and so is an outage during a sickness. */
  failedCall(text: string, isOutage: boolean): void {
    if (this.sickness !== undefined) this.fault(`${this.sickness}: ${text}`);
    else if (isOutage) this.failedCalls++;
    else this.fault(text);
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
      else if (difference === undefined) this.count(kind);
      else this.fault(`${kind}: ${difference}`);
      return true;
    } catch (error) {
      return !isLate() && !this.tolerate(kind, error);
    }
  }
}
