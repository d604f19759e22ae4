import { randomId } from './ids.js';
import type { BatchOperation } from './objects.js';

/** Sends a run in the commit of a batch. Field names are those of the HTTP API, and its result is the run in that form. */
export interface BatchSend {
  /** Distinguishes it from the operations on objects. */
  readonly op: 'send';
  /** The thread, whose runs follow each other. */
  readonly thread: string;
  /** Any JSON value. */
  readonly input?: unknown;
  /** The id of the run. One that was sent before returns that run. Default: a random id. */
  readonly id?: string;
  /** As `ifBusy` of `runs.send`. With `reject`, a busy thread fails the whole batch. */
  readonly if_busy?: 'queue' | 'reject' | 'interrupt' | 'join';
  /** The topic of a message. Needs `if_busy: 'join'`. */
  readonly topic?: string;
  /** Only workers of this agent serve the run. */
  readonly agent?: string;
  /** A JSON value for the application. */
  readonly metadata?: unknown;
  /** The run joins the order of its thread after this time. */
  readonly delay_seconds?: number;
  /** The run fails after this much time as `running`. Default: no limit. */
  readonly timeout_seconds?: number;
  /** The run expires this long after its end. Default: seven days. */
  readonly retention_seconds?: number;
  /** The id of a finished run, whose idempotency keys this one gets. */
  readonly retry_of?: string;
}

export const isSend = (operation: { readonly op: string }): operation is BatchSend => operation.op === 'send';

/** The id of a send names a run, even if an object has the same id. */
export const isOnObject = (operation: BatchOperation | BatchSend): operation is BatchOperation =>
  !isSend(operation);

/**
 * An id makes a send safe to repeat. With an idempotency key of the caller, the server chooses the ids, because a second
 * call with that key must have the same body.
 */
export function withRunIds(
  operations: readonly (BatchOperation | BatchSend)[],
  idempotencyKey: string | undefined,
): readonly (BatchOperation | BatchSend)[] {
  if (idempotencyKey) return operations;
  return operations.map((operation) =>
    isSend(operation) ? { ...operation, id: operation.id ?? randomId() } : operation,
  );
}
