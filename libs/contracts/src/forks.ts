import type { StreamOperation } from './streams';

/**
 * One step of a fork (docs/adr/0110-forks.md). The copy is built as a draft, which no request can address, in the group
 * of its target `ns`. Every step can be repeated.
 */
export interface ForkCommand {
  readonly kind: 'fork';
  readonly ns: string;
  readonly step: ForkStep;
  /** With `add`: a page of a {@link CopyRequest}. */
  readonly entries: readonly Uint8Array[];
}

export type ForkStep =
  /** Records the name of a fork in its origin, which is the `ns` of this step. */
  | { readonly action: 'link'; readonly fork: string }
  /** Deletes that record, because the fork has been removed. */
  | { readonly action: 'unlink'; readonly fork: string }
  | {
      readonly action: 'begin';
      readonly id: string;
      readonly source: ForkSource;
      readonly indexes: readonly string[];
    }
  /** Pieces are numbered from 0. */
  | { readonly action: 'add'; readonly draft: DraftName; readonly piece: number }
  /** `replacedSeq` is the target's last change when the request was authorized to replace its history. */
  | {
      readonly action: 'finish';
      readonly draft: DraftName;
      readonly request: string;
      readonly replacedSeq: number;
      /** Keeps the newest idempotency records of a replaced target, and makes compaction record {@link NamespaceOrigin.deleted}. */
      readonly keepsRecords?: true | undefined;
    }
  /** Makes the draft of a failed fork expire at once. */
  | { readonly action: 'discard'; readonly draft: DraftName }
  /**
   * Returns the recorded result of a fork request, from the idempotency records of its origin, which is the `ns` of this
   * step. With `stores`, it first binds the key to this request, or records its result.
   */
  | {
      readonly action: 'key';
      readonly key: string;
      readonly fingerprint: string;
      readonly stores?: 'key' | NamespaceOrigin | undefined;
    };

/** The number of a draft is only unique within a group, and the target may move. The id is random. */
export interface DraftName {
  readonly number: number;
  readonly id: string;
}

/** A namespace at a commit position. */
export interface ForkSource {
  readonly ns: string;
  readonly seq: number;
}

/** `bytes` counts the JSON of objects and the data of streams. */
export interface CopiedTotals {
  readonly objects: number;
  readonly streams: number;
  readonly bytes: number;
}

/** The record of a completed fork, stored in the fork. */
export interface NamespaceOrigin {
  readonly source: ForkSource;
  /** The first commit position of the fork. */
  readonly seq: number;
  readonly copied: CopiedTotals;
  /** Identifies the client's request, so that a retry finds its result. */
  readonly request: string;
  /**
   * Covers the lifetimes of the objects whose deletion compaction has removed, except for expiries. A merge from a position
   * within them would miss a deletion. Absent in forks of data format 2.
   */
  readonly deleted?: readonly Lifetime[];
}

/** The commit positions at which an object was created and deleted. */
export type Lifetime = readonly [created: number, ended: number];

/** The record of a fork in its origin. `mergedSeq` is the fork's position at its last merge, or 0. */
export interface ForkLink {
  readonly ns: string;
  readonly mergedSeq: number;
}

/** Makes a write the merge of a fork: it applies only if `link` is still current, and advances it to `seq`. */
export interface MergeMark {
  readonly link: ForkLink;
  readonly seq: number;
  /** Part of the outcome, so that a retry returns it too. */
  readonly counts: MergeCounts;
  /** Present from `COPIES_LEVEL` on. The merge then also takes a commit position above `seq`. */
  readonly streams?: MergedStreams | undefined;
}

/** Operations on streams that share the commit of a merge. It applies only if the streams are still as `compared`. */
export interface MergedStreams {
  readonly compared: readonly ComparedStream[];
  readonly operations: readonly StreamOperation[];
}

export interface ComparedStream {
  readonly id: string;
  /** As in `StreamPage`; empty if the stream doesn't exist. */
  readonly incarnation: string;
  readonly tail: number;
  readonly isClosed: boolean;
}

export type MergeCounts = Readonly<Record<'added' | 'changed' | 'removed' | 'conflicts', number>>;

export type ForkResult =
  /** The idempotency key belongs to this request. */
  | { readonly kind: 'bound' }
  | { readonly kind: 'draft'; readonly number: number; readonly copied: CopiedTotals }
  | { readonly kind: 'forked'; readonly origin: NamespaceOrigin }
  | { readonly kind: 'merged'; readonly counts: MergeCounts; readonly streams?: number };

/** A page of the ids of streams that changed after a position, in UTF-8. Ids can repeat. The cursor is the next `afterSeq`. */
export interface ChangedStreamsRequest {
  readonly kind: 'changedStreams';
  readonly ns: string;
  readonly afterSeq: number;
  /** Omits the changes by merges of this fork. */
  readonly exceptFork?: string | undefined;
}

/** A page of entries for a draft: first the objects at the position, then the streams. */
export interface CopyRequest extends ForkSource {
  readonly kind: 'copy';
  readonly cursor?: string;
}
