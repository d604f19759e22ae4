import type { RewindStepCommand, StateError } from '#contracts';
import { readNamespace, type Rewind, type Usage, UsageMeter } from '#state-machine';
import type { Quota } from '../../cluster/documents';
import type { NodeContext } from '../../cluster/node-context';
import { isNoRoom } from '../../disk/no-room';
import { moved } from '../../errors';
import type { Replica } from '../../group/replica';
import { STEP_TIMEOUT_MS } from '../../jobs/steps';
import { exceededResource, quotaExceeded } from '../quotas/quota';
import type { LogCopies } from '../reservations/log-copies';

export interface RewindStepsOptions extends Pick<NodeContext, 'driver' | 'clock'> {
  readonly copies: LogCopies;
  readonly quotaOf: (ns: string) => Quota;
}

/** New versions also need index rows, and room for compactions. */
const ROOM_FACTOR = 2;

/** The leader's steps of one rewind. */
export class RewindSteps {
  /** The unwritten bytes that the reservation still covers. */
  private reservedBytes: number | undefined;

  constructor(
    private readonly options: RewindStepsOptions,
    private readonly replica: Replica,
    private readonly ns: string,
  ) {}

  /** Proposes the next step. Rejects with a `StateError` if it must be repeated later. */
  async take(rewind: Rewind): Promise<void> {
    const { replica, ns } = this;
    const verdict = rewind.phase === 'planned' ? await this.judge(rewind) : undefined;
    // After an election or a shortage. The namespace accepts no deletions until the rewind is complete, so it has priority.
    if (rewind.phase === 'objects' && this.reservedBytes === undefined)
      await this.reserve(rewind, { mayUseMargin: true });
    // Only the state machine finds the size of a step, so each step accounts for the previous one.
    const { unwrittenBytes } = rewind;
    const copiedBytes = (this.reservedBytes ?? unwrittenBytes) - unwrittenBytes;
    this.reservedBytes &&= unwrittenBytes;
    const command = { kind: 'rewindStep', ns, undoSeq: rewind.report.undoSeq, verdict } as const;
    await replica.proposals.submit({ command, copiedBytes, deadlineMs: this.deadlineMs() });
  }

  releaseRoom(): void {
    this.reservedBytes = undefined;
    this.options.copies.release(this.replica, { work: 'rewind', ns: this.ns });
  }

  private async judge(rewind: Rewind): Promise<RewindStepCommand['verdict']> {
    const refusal = (await this.refusalByQuota(rewind)) ?? (await this.refusalByRoom(rewind));
    return refusal ? { code: refusal.code, detail: refusal.message, extras: refusal.extras } : 'fits';
  }

  private async refusalByQuota({ growth }: Rewind): Promise<StateError | undefined> {
    const quota = this.options.quotaOf(this.ns);
    if (quota.objects === undefined && quota.bytes === undefined) return undefined;
    const resource = exceededResource(quota, await this.usage(), { streams: 0, ...growth });
    return resource && quotaExceeded(quota, resource);
  }

  private async usage(): Promise<Usage> {
    const { replica, ns } = this;
    const { driver } = this.options;
    const meter = new UsageMeter();
    for (;;) {
      const usage = await driver.pageTurns.read({ ns }, this.deadlineMs(), () => {
        if (driver.get(replica.group) !== replica) throw moved();
        return meter.read(replica.reader, readNamespace(replica.reader, ns));
      });
      if (usage) return usage;
    }
  }

  private async refusalByRoom(rewind: Rewind): Promise<StateError | undefined> {
    try {
      await this.reserve(rewind, { mayUseMargin: false });
      return undefined;
    } catch (error) {
      if (isNoRoom(error)) return error;
      throw error;
    }
  }

  private async reserve(
    { unwrittenBytes }: Rewind,
    margin: { readonly mayUseMargin: boolean },
  ): Promise<void> {
    const size = { stepsBytes: unwrittenBytes, bytes: ROOM_FACTOR * unwrittenBytes, logBytes: 0 };
    await this.options.copies.reserve(this.replica, { work: 'rewind', ns: this.ns, ...size, ...margin });
    this.reservedBytes = unwrittenBytes;
  }

  private deadlineMs(): number {
    return this.options.clock.monotonicMs() + STEP_TIMEOUT_MS;
  }
}
