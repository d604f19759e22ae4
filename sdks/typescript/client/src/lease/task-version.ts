import type { BatchCondition, BatchOperation } from '../objects.js';
import type { Fence } from './fence.js';

/** The tasks that workers process, by their leases. */
export const TASK_VERSIONS = new WeakMap<Fence, TaskVersion>();

/**
 * The version of a task that its worker has claimed or written. A lease doesn't stop producers, so every write of the
 * worker to its task requires this version. Otherwise it could delete or finish a version that no handler has seen.
 */
export class TaskVersion {
  private lastWrite: Promise<unknown> = Promise.resolve();

  constructor(
    readonly id: string,
    /** The commit position of the version; 0 after the worker has deleted the task. */
    private seq: number,
  ) {}

  get isDeleted(): boolean {
    return this.seq === 0;
  }

  /** Sends an operation on the task with the condition to add, after the earlier ones, and records the new version. */
  write<Result extends { readonly commit_seq: number }>(
    { op, if_match: ifMatch, if_none_match: ifNoneMatch }: Pick<BatchOperation, 'op'> & BatchCondition,
    send: (condition: BatchCondition | undefined) => Promise<Result>,
  ): Promise<Result> {
    const written = this.lastWrite.then(async () => {
      const required: BatchCondition = this.isDeleted ? { if_none_match: '*' } : { if_match: this.seq };
      const ownSeq = ifNoneMatch ? 0 : (ifMatch ?? undefined);
      const result = await send(ownSeq === undefined ? required : undefined);
      // With a condition of its own, the handler may have changed the version of a producer, which still needs a run.
      const isOwnVersion = ownSeq === undefined || ownSeq === this.seq;
      // The repeated response for an idempotency key has an earlier position.
      if (isOwnVersion && op !== 'check' && result.commit_seq > this.seq)
        this.seq = op === 'delete' ? 0 : result.commit_seq;
      return result;
    });
    this.lastWrite = written.catch(() => undefined);
    return written;
  }
}
