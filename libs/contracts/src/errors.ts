/**
 * The error codes that clients see, each with one meaning. `docs/reference/errors.md` lists them all; a test compares
 * the two lists. The server's exception filter maps each code to an HTTP status.
 */
export const ERROR_CODES = [
  'invalid_request',
  'invalid_json',
  'token_missing',
  'token_malformed',
  'token_expired',
  'token_unknown_key',
  'token_bad_signature',
  'token_revoked',
  'namespace_denied',
  'operation_denied',
  'producer_fenced',
  'not_found',
  'unknown_route',
  'method_not_allowed',
  'unsupported_media_type',
  'fence_stale',
  'lease_held',
  'lease_lost',
  'conflict',
  'namespace_not_empty',
  'merge_conflict',
  'thread_busy',
  'already_answered',
  'compacted',
  'gone',
  'precondition_failed',
  'payload_too_large',
  'idempotency_key_reused',
  'rate_limited',
  'too_many_watchers',
  'region_not_allowed',
  'no_leader',
  'not_ready',
  'overloaded',
  'draining',
  'timeout',
  'storage_full',
  'quota_exceeded',
  'internal',
] as const;

export type ErrorCode = (typeof ERROR_CODES)[number];

/** A field of a request and the reason why it is invalid. */
export interface FieldError {
  readonly field: string;
  readonly reason: string;
}

/** Additional fields of an error response, named as on the wire. */
export interface ErrorExtras {
  readonly errors?: readonly FieldError[];
  readonly first_available?: number;
  readonly current_commit_seq?: number;
  readonly limit_bytes?: number;
  /** The resource whose quota a write would exceed, and that quota. */
  readonly resource?: string;
  readonly limit?: number | undefined;
  readonly region?: string;
  readonly allowed_regions?: readonly string[];
  readonly serving_regions?: readonly string[];
  readonly given_up_group?: number;
  readonly owner?: string;
  readonly expires_at?: string;
  /** The end of a stream, and whether it is closed. */
  readonly next_offset?: string;
  readonly closed?: true;
  /** The current epoch of a stream's producer, or the sequence number that its next append must have. */
  readonly producer_epoch?: number;
  readonly expected_seq?: number;
  readonly received_seq?: number;
  /** The first conflicts of a merge, and the number of all. */
  readonly conflicts?: readonly (Readonly<Record<'id' | 'base' | 'ours' | 'theirs', unknown>> & {
    readonly stream?: true;
  })[];
  readonly conflict_count?: number;
  /** The author of the first answer to a question. */
  readonly by?: string | null;
  /** The call whose stored error a retry would get again. */
  readonly from_step?: string;
  /** The node whose disk has no room for a copy, and the free space that it lacks. */
  readonly node_id?: string;
  readonly missing_bytes?: number;
  /** An incomplete snapshot, the groups that it lacks, and those that it has from an earlier moment. */
  readonly snapshot_id?: string;
  readonly missing_groups?: readonly number[];
  readonly earlier_groups?: readonly { readonly group_id: number; readonly as_of: string }[];
  /** The groups that a list of namespaces could not read, their known names, and the rest of the page. */
  readonly unreachable_groups?: readonly number[];
  readonly unreachable_namespaces?: readonly string[];
  readonly namespaces?: readonly object[];
  /** The same for a list of runs, and for their summary. */
  readonly runs?: readonly object[];
  readonly summary?: object;
  readonly next_cursor?: string | undefined;
  /** The progress of a search index. */
  readonly state?: 'building';
  readonly indexed_objects?: number;
  readonly indexed_seq?: number;
  /** Only between nodes: the group doesn't serve the namespace, and the sender must look up its route again. */
  readonly moved?: true;
  /** Only between nodes: the replica can't stay current, and the sender should prefer another one for a while. */
  readonly unhealthy?: true;
  /** In seconds; sent as the `Retry-After` header. */
  readonly retry_after?: number;
}

/** An expected error with a code. Programming errors are plain `Error`s and reach clients as `internal`. */
export class StateError extends Error {
  constructor(
    readonly code: ErrorCode,
    detail: string,
    readonly extras: ErrorExtras = {},
    options?: { cause?: unknown },
  ) {
    super(detail, options);
    this.name = 'StateError';
  }
}
