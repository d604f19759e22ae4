import type { CommitSeq, Fence, GroupId, IdempotencyKey } from './identifiers';
import type { ErrorCode, ErrorExtras } from './errors';
import type { ChangeBatch, ObjectVersion, Provenance } from './changes';
import type { ForkCommand, ForkResult, MergeMark } from './forks';
import type { Operation } from './operations';
import type { RewindCommand, RewindResult, RewindStepCommand } from './rewinds';
import type { AppendToStream, StreamResult, StreamsCommand } from './streams';
import { type ReportResult, RUN_IDS, type RunsCommand } from './runs';
import type {
  ErasureFilter,
  ErasureRoundCommand,
  ErasureStepCommand,
  ForgetCommand,
  ForgottenNamesCommand,
  RemovalCommand,
} from './erasures';

/**
 * A command in a group's log. The state machine turns it into an outcome and a list of changes. A command carries
 * every input that is not part of the state, so applying it needs no clock, no randomness and no new ids.
 */
export type Command =
  | WriteCommand
  | CallsCommand
  | LeaseCommand
  | RemoveCommand
  | ClaimCommand
  | StreamsCommand
  | RunsCommand
  | ForkCommand
  | RewindCommand
  | RewindStepCommand
  | ExpireCommand
  | CompactCommand
  | TrimCommand
  | ErasureCommand
  | ErasureStepCommand
  | ErasureRoundCommand
  | RemovalCommand
  | ForgetCommand
  | ForgottenNamesCommand
  | SnapshotCommand
  | RulesCommand
  | OwnershipCommand
  | ImportCommand
  | DropNamespaceCommand
  | IndexesCommand
  | BuildCommand;

/** Operations on one namespace. Either all take effect, at one commit position, or none does. */
export interface WriteCommand {
  readonly kind: 'write';
  readonly ns: string;
  readonly operations: readonly Operation[];
  readonly merge?: MergeMark | undefined;
  readonly provenance?: Provenance | undefined;
  readonly fence?: Fence;
  readonly idempotency?: IdempotencyKey;
  /**
   * Maximum bytes of objects that the write may store; a batch may read half as much. Set only once every node's
   * release supports it: replicas that ignored it would diverge.
   */
  readonly budgetBytes?: number;
  /**
   * The objects that the write stores have a `created_at`, and patches can change `not_before` and `attempts`. Set only once every node's release supports it, for the same
   * reason.
   */
  readonly withCreatedAt?: true;
  /** From this write on, the namespace counts the bytes of its history. Set only once every node supports it. */
  readonly countsHistory?: true;
  /** The idempotency record omits the content of puts, which a retry has, too. Set only once every node supports it. */
  readonly withShortRecord?: true;
}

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

/** Whether a command names an object or a stream of runs, and may change it directly. */
export function changesRuns(command: Command | Call): boolean {
  const isOfRuns = ({ op, id }: { readonly op?: string; readonly id: string }): boolean =>
    op !== 'check' && id.startsWith(RUN_IDS.all);
  if (command.kind === 'calls') return command.calls.some(changesRuns);
  if (command.kind === 'append') return isOfRuns(command.operation);
  if (command.kind === 'remove') return command.objects.some(isOfRuns);
  if ('merge' in command && command.merge?.streams?.operations.some(isOfRuns)) return true;
  return 'operations' in command && command.operations.some(isOfRuns);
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

/** Acquires, renews or releases a lease of a namespace. */
export interface LeaseCommand {
  readonly kind: 'lease';
  readonly ns: string;
  readonly action: 'acquire' | 'renew' | 'release';
  readonly key: string;
  readonly owner: string;
  /** On renew and release: the fencing token of the lease. */
  readonly token?: number;
  /** On acquire and renew: the duration of the lease, starting at the command's time. */
  readonly ttlMs?: number;
  readonly idempotency?: IdempotencyKey;
}

/** Deletes the objects that a query has found, at one commit position. Objects that have changed since then stay. */
export interface RemoveCommand {
  readonly kind: 'remove';
  readonly ns: string;
  /** At most `LIMITS.deletedObjects`. */
  readonly objects: readonly ObjectVersion[];
  /** Ids of streams to delete instead of objects: at most `LIMITS.streamOperations`. Needs `RETRIES_LEVEL`. */
  readonly streams?: readonly string[] | undefined;
  /** Whether the query matches further objects. Part of the outcome, so that a retry returns it too. */
  readonly hasMore: boolean;
  readonly provenance?: Provenance | undefined;
  readonly fence?: Fence;
  readonly idempotency?: IdempotencyKey;
}

/**
 * Leases those objects of a list that still have the given version, are due and are not leased. The key of each lease is
 * the object's id. Every claim creates a new version of the object, which counts it in `attempts`. The results contain
 * each claimed object, followed by its lease.
 */
export interface ClaimCommand {
  readonly kind: 'claim';
  readonly ns: string;
  readonly owner: string;
  /** The duration of the leases, starting at the command's time. */
  readonly ttlMs: number;
  /** Objects that the leader has found free. Their versions show that they still match the client's filter. */
  readonly candidates: readonly ObjectVersion[];
  readonly provenance?: Provenance | undefined;
  readonly idempotency?: IdempotencyKey;
}

/** Starts to erase the matching versions of objects. Its commit position is the id of the erasure. */
export interface ErasureCommand {
  readonly kind: 'erasure';
  readonly ns: string;
  readonly filter: ErasureFilter;
  /** Replaces every idempotency key of the namespace with its digest, and erases rejections. Needs `RETRIES_LEVEL`. */
  readonly digestsKeys?: true;
  /** Also erases the streams that erased objects own. Needs `digestsKeys` and {@link COPIES_LEVEL}. */
  readonly coversStreams?: true;
  readonly idempotency?: IdempotencyKey;
  readonly provenance?: Provenance | undefined;
}

/** A command that a client sends. */
export type ClientCommand =
  | WriteCommand
  | CallsCommand
  | LeaseCommand
  | RemoveCommand
  | StreamsCommand
  | RunsCommand
  | ErasureCommand
  | RewindCommand
  | ForkCommand;

/** An active lease. */
export interface Lease {
  readonly key: string;
  readonly owner: string;
  /** The fencing token. Every later holder of the same lease gets a higher one. */
  readonly token: number;
  readonly expiresAtMs: number;
}

/**
 * Removes objects, leases and idempotency records that have expired by the command's time. At most `limit`, soonest
 * first.
 */
export interface ExpireCommand extends MaintenanceScope {
  readonly kind: 'expire';
  readonly limit: number;
}

interface MaintenanceScope {
  /**
   * Skips the rows of namespaces that the group doesn't serve or is moving away, because rows must not change while
   * they are copied. Set only while such rows exist: replicas of version 0.1 stop at a command that has it.
   */
  readonly servedOnly?: true;
}

/** Removes history: versions and changes that are older than the given age or beyond the given number of commits. */
export interface CompactCommand extends MaintenanceScope {
  readonly kind: 'compact';
  readonly retentionMs: number;
  readonly retentionCommits: number;
  /** Maximum rows that one command removes, so that applying it doesn't stall the event loop. */
  readonly limit: number;
}

/** Selects the commits that are older than a time, and those up to a position. */
export interface HistoryCutoff {
  readonly beforeMs: number;
  readonly throughSeq: number;
}

/**
 * Removes the oldest history of one namespace while it exceeds `retentionBytes`: about `limit` changes or `limitBytes`.
 * Starts to count the bytes if no write has done so.
 */
export interface TrimCommand {
  readonly kind: 'trim';
  readonly ns: string;
  readonly retentionBytes: number;
  /** Also removes these commits, whatever the size of the history. */
  readonly cutoff?: HistoryCutoff;
  readonly limit: number;
  readonly limitBytes: number;
}

/**
 * The state of a placed namespace in a group. `owned`: the group serves it. `frozen`: it is being moved away and is
 * read-only. `released`: another group serves it. `loading`: it is being moved in and not served yet. The log and the
 * rows of the state contain the index of a state in this list.
 */
export const OWNERSHIP_STATES = ['released', 'frozen', 'owned', 'loading'] as const;
export type OwnershipState = (typeof OWNERSHIP_STATES)[number];

/** Sets the state of a namespace in this group, effective from this log entry on. */
export interface OwnershipCommand {
  readonly kind: 'ownership';
  readonly ns: string;
  /** Increases with each change of the namespace's placement. Commands of older generations are rejected. */
  readonly generation: number;
  readonly state: OwnershipState;
  /** The last commit position of the group that the namespace came from. New commit positions are higher. */
  readonly seqFloor: CommitSeq;
}

/** Rows of a namespace that is being moved in, as exported by the state machine of its previous group. */
export interface ImportCommand {
  readonly kind: 'import';
  readonly ns: string;
  readonly generation: number;
  readonly rows: Uint8Array;
}

/**
 * Removes about `limit` rows of a namespace that this group doesn't serve. The results contain one deletion while
 * rows remain, and are empty once all are removed.
 */
export interface DropNamespaceCommand {
  readonly kind: 'dropNamespace';
  readonly ns: string;
  readonly limit: number;
  /** The first row to remove; the namespace's first row if absent. All rows before it have already been removed. */
  readonly from?: RowPlace;
}

/** The location of a row within a namespace: its table, and the part of its key after the namespace's number. */
export interface RowPlace {
  readonly table: number;
  readonly rest: Uint8Array;
}

/**
 * Marks a point in the group's log. Each replica saves its state at this entry under this name. The command changes
 * nothing and takes no commit position.
 */
export interface SnapshotCommand {
  readonly kind: 'snapshot';
  readonly snapshotId: string;
  /** When the snapshot was requested, in milliseconds since 1970. The same in every group of the snapshot. */
  readonly createdMs: number;
  /** All groups of the snapshot. A node uses them to tell when all replicas that it holds are saved. */
  readonly groups: readonly GroupId[];
}

/** The following entries of the group's log are applied by the rules of this version. A lower version changes nothing. */
export interface RulesCommand {
  readonly kind: 'rules';
  readonly version: number;
}

/**
 * Sets the JSON paths that a namespace has indexes on. Existing indexes on these paths are kept.
 * {@link BuildCommand}s build the new ones and remove the others. Rejected if the group doesn't serve the namespace.
 */
export interface IndexesCommand {
  readonly kind: 'indexes';
  readonly ns: string;
  /** Singular JSONPaths. No two of them address the same field. */
  readonly paths: readonly string[];
}

/**
 * Continues to build a namespace's new indexes and to remove old ones. Processes at most `limit` rows or objects and
 * about `limitBytes` of objects, but at least one, so that applying it doesn't stall the event loop.
 */
export interface BuildCommand {
  readonly kind: 'build';
  readonly ns: string;
  readonly limit: number;
  readonly limitBytes: number;
}

export type OperationResult =
  /** `json` is the whole object, as returned by a GET. Shared; must not be modified. */
  | { readonly kind: 'object'; readonly json: Uint8Array }
  | { readonly kind: 'deleted' }
  /** Objects were deleted, and `hasMore` tells whether others match the same query. */
  | { readonly kind: 'removed'; readonly count: number; readonly hasMore: boolean }
  /** The check succeeded. `commitSeq` is the object's version, or 0 if it doesn't exist. */
  | { readonly kind: 'checked'; readonly commitSeq: CommitSeq }
  | { readonly kind: 'lease'; readonly lease: Lease }
  | CallResult
  | StoredResult
  | ForkResult
  | RewindResult
  | ReportResult
  | StreamResult;

/** The outcome of a command. A rejected command changes nothing and takes no commit position. */
export type CommandOutcome =
  | {
      readonly kind: 'done';
      readonly commitSeq: CommitSeq;
      readonly results: readonly OperationResult[];
      /** The command was already applied under this idempotency key; this is the outcome of that first execution. */
      readonly replayed?: true;
    }
  | {
      readonly kind: 'rejected';
      readonly code: ErrorCode;
      readonly detail: string;
      readonly extras?: ErrorExtras;
      readonly replayed?: true;
      /** An erasure has replaced the outcome of the first execution with this one. */
      readonly erased?: true;
    };

/** The results of applying one log entry. */
export interface Applied {
  readonly outcome: CommandOutcome;
  readonly changes: readonly ChangeBatch[];
  /** Set if the replica must save a snapshot of the state right after this entry. */
  readonly snapshot?: SnapshotCommand;
}
