import type { Provenance } from './changes';
import type { ErrorCode, ErrorExtras } from './errors';
import type { IdempotencyKey } from './identifiers';

/**
 * Begins a rewind (docs/adr/0240-rewinds.md), unless the request with this key already has a result. The leader carries it
 * out in steps. Without `atSeq`, the command only returns that result, and has no results if there is none.
 */
export interface RewindCommand {
  readonly kind: 'rewind';
  readonly ns: string;
  readonly atSeq?: number | undefined;
  readonly idempotency: IdempotencyKey;
  readonly provenance?: Provenance | undefined;
}

/** Continues the rewind with this `undoSeq`. A complete plan needs a `verdict`, which all other phases ignore. */
export interface RewindStepCommand {
  readonly kind: 'rewindStep';
  readonly ns: string;
  readonly undoSeq: number;
  readonly verdict?: 'fits' | RewindRefusal | undefined;
}

/** The reason why a plan doesn't fit the quota or the disks. */
export interface RewindRefusal {
  readonly code: ErrorCode;
  readonly detail: string;
  readonly extras: ErrorExtras;
}

export interface RewindReport {
  readonly atSeq: number;
  /** The commit position at which the rewind began. A rewind to it restores the replaced objects. */
  readonly undoSeq: number;
  readonly added: number;
  readonly changed: number;
  readonly removed: number;
  /** Objects of that moment whose time to live has ended since. */
  readonly expired: number;
  readonly stoppedRuns: number;
  /** The first streams that have changed since that moment. They stay as they are. */
  readonly streams: readonly string[];
  readonly hasMoreStreams: boolean;
  /** The first threads that stay as they are, because their state of that moment needs a stream that is gone. */
  readonly skippedThreads: readonly string[];
  readonly hasMoreSkippedThreads: boolean;
}

export interface RewoundResult {
  readonly kind: 'rewound';
  readonly report: RewindReport;
  /** Only in the idempotency record: the position of one change of each skipped thread. */
  readonly skipped?: readonly { readonly seq: number; readonly operation: number }[];
}

export type RewindResult = { readonly kind: 'rewinding' } | RewoundResult;
