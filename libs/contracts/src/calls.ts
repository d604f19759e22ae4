import type { CommandOutcome, WriteCommand } from './commands';
import type { IdempotencyKey } from './identifiers';
import type { AppendToStream } from './streams';

/** The command level from which on calls can share a request. */
export const CALLS_LEVEL = 7;

/**
 * The independent calls of one request, applied in order. Each write has its own outcome and its own commit position;
 * consecutive appends share a position. The outcome of the command has one {@link CallResult} for each call.
 */
export interface CallsCommand {
  readonly kind: 'calls';
  readonly ns: string;
  readonly calls: readonly Call[];
  readonly idempotency?: IdempotencyKey | undefined;
}

export type Call = (WriteCall | AppendCall) & {
  /**
   * The outcome of a call that must not run, for example because of a rate limit. It is part of the command so that the
   * idempotency record contains it: a retry must not run a call that the first attempt has refused.
   */
  readonly decided?: CallOutcome | undefined;
};

export type WriteCall = Pick<WriteCommand, 'kind' | 'operations' | 'fence' | 'provenance'>;

export interface AppendCall {
  readonly kind: 'append';
  readonly operation: AppendToStream;
}

/** `skipped`: the call did not run, and needs a request of its own. */
export type CallOutcome = CommandOutcome | { readonly kind: 'skipped' };

export interface CallResult {
  readonly kind: 'call';
  readonly outcome: CallOutcome;
}

/** The result of a put in an idempotency record. A retry contains the put again, so the record omits its content. */
export interface StoredResult {
  readonly kind: 'stored';
  readonly id: string;
  /** The end of the object's JSON, from the value of `commit_seq` on. */
  readonly tail: Uint8Array;
}
