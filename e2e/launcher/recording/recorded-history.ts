import type { CommandOutcome } from '#contracts';
import {
  type AskedWrite,
  checkHistory,
  type CheckResult,
  type DecidedHistory,
  faultOfDone,
  faultOfRefusal,
  findCommitOrderFaults,
  HistoryRecorder,
  type LeaseInput,
  leaseModel,
  type LeaseOutput,
  type ObjectInput,
  objectModel,
  type ObjectOutput,
} from '#testkit';

interface RecordedWrite {
  readonly who: string;
  readonly asked: AskedWrite;
  readonly outcome: CommandOutcome;
}

/** All requests of one namespace's clients and their responses, verified by the checkers of the simulator. */
export class RecordedHistory {
  readonly objects = new HistoryRecorder<ObjectInput, ObjectOutput>();
  readonly leases = new HistoryRecorder<LeaseInput, LeaseOutput>();
  /** Handles of operations that were rejected without effect. They are not part of the history. */
  readonly withoutEffect = new Set<number>();
  /** The same for lease commands. */
  readonly withoutLease = new Set<number>();
  /** The newest version of each object in any response. */
  readonly newest = new Map<string, number>();
  readonly acknowledgedAtMs: number[] = [];
  private readonly statuses = new Map<string, number>();
  private readonly writes: RecordedWrite[] = [];
  private readonly faults: string[] = [];
  private highest = 0;

  /** The highest commit position in any response. */
  get highestObserved(): number {
    return this.highest;
  }

  observe(position: number): void {
    this.highest = Math.max(this.highest, position);
  }

  count(what: string): void {
    this.statuses.set(what, (this.statuses.get(what) ?? 0) + 1);
  }

  /** Number of responses so far, by operation and status. */
  get summary(): string {
    return [...this.statuses]
      .sort()
      .map(([what, count]) => `${what}: ${count}`)
      .join(', ');
  }

  /** Records the response to a write, which is compared with the decided changes at the end. */
  recordResponse(write: RecordedWrite): void {
    this.writes.push(write);
  }

  /** Records an error that does not depend on the decided changes. */
  addFault(text: string): void {
    this.faults.push(text);
  }

  /** Returns all errors found. `decided` contains all changes of the namespace. */
  judge(decided: DecidedHistory): readonly string[] {
    const objects = this.objects.history().filter((_, handle) => !this.withoutEffect.has(handle));
    const leases = this.leases.history().filter((_, handle) => !this.withoutLease.has(handle));
    return [
      ...this.faults,
      ...findCommitOrderFaults(objects),
      ...verdict(checkHistory(objectModel, objects)),
      ...verdict(checkHistory(leaseModel, leases)),
      ...this.writes.flatMap(({ who, asked, outcome }) => {
        const fault =
          outcome.kind === 'done'
            ? faultOfDone(decided, asked, outcome)
            : faultOfRefusal(decided, asked, outcome);
        return fault === undefined ? [] : [`${who}: ${fault}`];
      }),
    ];
  }
}

function verdict(result: CheckResult<unknown, unknown>): readonly string[] {
  if (result.verdict === 'linearizable') return [];
  return result.verdict === 'illegal' ? [result.explanation] : [`undecided: ${result.reason}`];
}
