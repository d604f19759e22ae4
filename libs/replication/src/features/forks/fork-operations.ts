import type {
  CommandOutcome,
  Fence,
  IdempotencyKey,
  NamespaceOrigin,
  PastMoment,
  Provenance,
} from '#contracts';
import type { RequestOptions } from '../../protocol/reads';

/** `ours` keeps the origin's version of an object that both namespaces changed; `theirs` takes that of the fork. */
export type ConflictResolution = 'fail' | 'ours' | 'theirs';

interface CopyingRequest {
  /** The origin. */
  readonly ns: string;
  /** A node runs the requests of one client one after another. */
  readonly client: string;
  readonly idempotency?: IdempotencyKey | undefined;
  /** Throws if the client may not delete data of a namespace. Only the stored data shows whether a request does. */
  readonly authorizeDeletion: (ns: string) => void;
  /** Throws if the client may not write the runs of a namespace directly. */
  readonly authorizeRuns?: ((ns: string) => void) | undefined;
}

export interface ForkRequest extends CopyingRequest {
  readonly to: string;
  /** The present if absent. */
  readonly at?: PastMoment | undefined;
  /** Set if the client may only read the origin. Its idempotency keys are then apart from those of other clients. */
  readonly isReader?: boolean;
}

export interface Forked {
  readonly origin: NamespaceOrigin;
  /** Whether an earlier request with the same idempotency key created the fork. */
  readonly isReplayed: boolean;
}

export interface MergeRequest extends CopyingRequest {
  readonly from: string;
  readonly onConflict: ConflictResolution;
  /** Maximum size of a body that the client may write. */
  readonly bodyLimitBytes: number;
  readonly fence?: Fence | undefined;
  readonly provenance?: Provenance | undefined;
}

/** The limit for each of the reads and writes that a fork or a merge consists of. */
export type StepTimeout = RequestOptions;

/**
 * Forks and merges, available on every node. Both reject with a `StateError`. After `timeout` the outcome is unknown;
 * after any other error, this request has changed no object.
 */
export interface ForkOperations {
  /** Copies a namespace at one position into an empty one. The copy appears completely or not at all. */
  fork(request: ForkRequest, options: StepTimeout): Promise<Forked>;
  /**
   * Applies the changes of a fork since its creation or last merge, in one write. Resolves with the outcome of that
   * write; unless it was rejected, its only result is `merged`.
   */
  merge(request: MergeRequest, options: StepTimeout): Promise<CommandOutcome>;
}
