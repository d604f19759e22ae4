import type { CommitSeq, ReadOutcome } from '#contracts';

/** The freshness that a read requires. */
export type Consistency =
  | { readonly kind: 'linearizable' }
  /** From the local replica at once, or once it has applied `minSeq`. */
  | { readonly kind: 'stale'; readonly minSeq?: CommitSeq };

export interface ReadResponse {
  readonly outcome: ReadOutcome;
  /** Commit position of the replica that served the read. */
  readonly commitSeq: CommitSeq;
}
