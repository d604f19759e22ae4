import type { Provenance, Tags } from './changes';
import type { CommitSeq, GroupId, MemberId } from './identifiers';
import type { IdRange, WhereCondition } from './conditions';

/** The conditions of a query. */
export interface ErasureFilter {
  readonly tags?: Tags;
  readonly type?: string;
  readonly prefix?: string;
  readonly ids?: IdRange;
  readonly where?: readonly WhereCondition[];
  /** A thread whose runs match in addition. Needs `RUNS_LEVEL`. */
  readonly runsOf?: string | undefined;
}

/** Continues an erasure. Reads at most `limit` rows and about `limitBytes`, but at least one row. */
export interface ErasureStepCommand {
  readonly kind: 'erasureStep';
  readonly ns: string;
  readonly id: number;
  readonly limit: number;
  readonly limitBytes: number;
  /** From command level 6 on. A step with a report keeps the filter until all nodes have rewritten their snapshots. */
  readonly report?: ErasureReport | undefined;
}

/** Begins to erase a whole namespace. The commit position of the outcome is the id of that erasure. */
export interface RemovalCommand {
  readonly kind: 'removal';
  readonly ns: string;
  /** The id of a completed removal that this command ends instead. The name can then be written again. */
  readonly ends?: number | undefined;
  /** Whether the namespace has settings of its own, which only group 0 stores. */
  readonly hasSettings?: true | undefined;
  readonly provenance?: Provenance | undefined;
}

/** Deletes the ownership row of a namespace whose document was deleted, if the row still has this generation. */
export interface ForgetCommand {
  readonly kind: 'forget';
  readonly ns: string;
  readonly generation: number;
}

/** The last commit position of a namespace without rows, and the two halves of the hash of its name. */
export interface ForgottenName {
  readonly hash: readonly [high: number, low: number];
  readonly commitSeq: CommitSeq;
}

/** Gives forgotten names of an old home to a new home of the pattern `ns`. */
export interface ForgottenNamesCommand {
  readonly kind: 'forgottenNames';
  readonly ns: string;
  readonly names: readonly ForgottenName[];
}

/** Results of the nodes that the leader records in an erasure. */
export interface ErasureReport {
  /** The nodes that must rewrite their named snapshots. A step with this field removes no rows. */
  readonly snapshots?: readonly NodeConfirmation[] | undefined;
  /** Replaces the recorded list, unless it is empty. */
  readonly givenUp: readonly GivenUp[];
  /** A node's log has a refused write that matches. Only for an erasure with `coversStreams`. */
  readonly isInLog?: true | undefined;
}

/** Restore points of a group that were lost because data had to leave its files. */
export interface GivenUp {
  /**
   * `roll_forward`: the moments between two named snapshots. `backup`: the last moments before the log was cut, which a
   * failing target did not accept. `snapshot`: a part that was corrupt, or whose room the erasure needed.
   */
  readonly kind: 'roll_forward' | 'backup' | 'snapshot';
  readonly group: GroupId;
  readonly fromMs?: number | undefined;
  readonly toMs: number;
  readonly snapshotId?: string | undefined;
}

/** A node, and the time at which it confirmed that its files are free of the erased data. */
export interface NodeConfirmation {
  readonly member: MemberId;
  readonly name: string;
  readonly region: string;
  readonly erasedMs?: number | undefined;
}

/**
 * Opens the next round in which all nodes rewrite their files of the group, or updates the confirmations of the open one.
 * A round ends when every node has confirmed it.
 */
export interface ErasureRoundCommand {
  readonly kind: 'erasureRound';
  /** The number of the round, or {@link EARLY_ROUND}. */
  readonly round: number;
  readonly nodes: readonly NodeConfirmation[];
  /** The time in which the group regains a new round. */
  readonly costMs: number;
}

/** Instead of a round's number: an operator requests the next round at once. From command level 10 on. */
export const EARLY_ROUND = 0;

/** The times that decide when a group's next round is due. Rounds below command level 10 only record the first. */
export interface RoundPace {
  /** The time at which the whole allowance of rounds is available again. */
  readonly spentUntilMs: number;
  /** The start and the cost of the newest round. */
  readonly openedMs?: number | undefined;
  readonly costMs?: number | undefined;
  /** The duration of the newest completed round. */
  readonly tookMs?: number | undefined;
  /** The time at which an operator has requested the next round. */
  readonly requestedMs?: number | undefined;
}

/** The progress of an erasure. It contains neither the filter nor any id of an object. */
export interface ErasureStatus {
  readonly id: number;
  /** `removing` rows from the state, `queued` for the next round, `rewriting` files, or `done`. */
  readonly state: 'removing' | 'queued' | 'rewriting' | 'done';
  readonly provenance?: Provenance | undefined;
  readonly startedMs: number;
  readonly completedMs?: number | undefined;
  /** Objects of which no version is left, and all erased versions. */
  readonly objects: number;
  readonly versions: number;
  /** Absent if the erasure doesn't cover streams. */
  readonly streams?: number | undefined;
  readonly nodes: readonly NodeConfirmation[];
  readonly givenUp?: readonly GivenUp[] | undefined;
  /** Only for a removal: the namespaces that were forked from this one. */
  readonly forks?: readonly string[] | undefined;
  /** Only for a removal: the name had neither rows nor settings. */
  readonly foundNothing?: true | undefined;
  /** Until it is done: the pace of its group, and whether its own round has opened. */
  readonly pace?: (RoundPace & { readonly isInRound: boolean }) | undefined;
}
