import { type CommandOutcome, LIMITS, type StreamOperation } from '#contracts';
import type { Caller } from '../../admission/fair-queue';
import { overloaded } from '../../errors';
import type { NextStage, Proposal, Stage } from '../../group/proposals';

/** Data that one command combines. A larger operation has a command of its own. */
const COMMAND_BYTES = 4_194_304;
/** Data that waits for one caller; beyond it, appends are refused. */
const WAITING_BYTES = 33_554_432;

interface Waiting {
  readonly operations: readonly StreamOperation[];
  readonly bytes: number;
  readonly deadlineMs: number;
  readonly resolve: (outcome: CommandOutcome) => void;
  readonly reject: (error: unknown) => void;
}

interface Queue {
  readonly waiting: Waiting[];
  bytes: number;
}

/**
 * Combines operations on streams at the leader. While a command of a caller is being committed, further operations of
 * this caller wait, and then share the next command. A thousand small appends thus need a few entries of the log.
 */
export class CombinedStreams implements Stage {
  /** Exists for a namespace and subject while a command of theirs is being committed. */
  private readonly queues = new Map<string, Queue>();

  admit({ command, deadlineMs, subject }: Proposal, next: NextStage): Promise<CommandOutcome> | undefined {
    if (command.kind !== 'streams') return undefined;
    const { ns, operations } = command;
    const { queues } = this;
    const key = `${ns} ${subject ?? ''}`;
    const busy = queues.get(key);
    const queue = busy ?? { waiting: [], bytes: 0 };
    const bytes = operations.reduce((sum, operation) => sum + sizeOf(operation), 0);
    if (queue.bytes + bytes > WAITING_BYTES && queue.waiting.length > 0) return Promise.reject(overloaded());
    return new Promise((resolve, reject) => {
      queue.waiting.push({ operations, bytes, deadlineMs, resolve, reject });
      queue.bytes += bytes;
      if (busy !== undefined) return;
      queues.set(key, queue);
      void this.run({ ns, subject }, queue, next).finally(() => queues.delete(key));
    });
  }

  private async run({ ns, subject }: Caller, queue: Queue, next: NextStage): Promise<void> {
    while (queue.waiting.length > 0) {
      const taken = takeNext(queue);
      const operations = taken.flatMap((waiting) => waiting.operations);
      try {
        const deadlineMs = Math.max(...taken.map((waiting) => waiting.deadlineMs));
        respond(taken, await next({ command: { kind: 'streams', ns, operations }, deadlineMs, subject }));
      } catch (error) {
        for (const { reject } of taken) reject(error);
      }
    }
  }
}

/** Takes the operations of the next command. */
function takeNext(queue: Queue): readonly Waiting[] {
  let [count, operations, bytes] = [0, 0, 0];
  for (const waiting of queue.waiting) {
    operations += waiting.operations.length;
    bytes += waiting.bytes;
    if (count > 0 && (operations > LIMITS.streamOperations || bytes > COMMAND_BYTES)) break;
    count += 1;
  }
  const taken = queue.waiting.splice(0, count);
  for (const waiting of taken) queue.bytes -= waiting.bytes;
  return taken;
}

/** Gives each client the results of its own operations. */
function respond(taken: readonly Waiting[], outcome: CommandOutcome): void {
  let at = 0;
  for (const { operations, resolve } of taken) {
    const results = outcome.kind === 'done' ? outcome.results.slice(at, (at += operations.length)) : [];
    resolve(outcome.kind === 'done' ? { ...outcome, results } : outcome);
  }
}

/** Bytes that an operation takes in memory and in the log. */
function sizeOf(operation: StreamOperation): number {
  return 512 + ('data' in operation ? operation.data.length : 0);
}
