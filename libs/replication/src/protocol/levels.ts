/**
 * The highest level of commands that this release can apply; 1 if a node's document has none. A replica stops at an
 * entry that it can't read, so a node uses a feature only once the document of every node has the feature's level.
 */
export const COMMAND_LEVEL = 11;

/** Supported by every release. */
export const FIRST_LEVEL = 1;

/** Writes have a budget of bytes. */
export const BUDGET_LEVEL = 2;
/** Moves can be cancelled and import values in pieces; expiry and compaction can skip moving namespaces. */
export const LIVE_MOVES_LEVEL = 2;

/** Objects store `created_at`. */
export const CREATED_AT_LEVEL = 3;
/** Objects have a start time and a number of attempts, and can be claimed. */
export const CLAIM_LEVEL = 3;
/** Counts, deletions by a query, queries by ids or in descending order, and lists of namespaces. */
export const BULK_LEVEL = 3;

export const STREAMS_LEVEL = 4;

/** Whole namespaces can be read in the past, forked and merged. */
export const FORKS_LEVEL = 5;
/** History is counted and trimmed by bytes, and can be erased. */
export const HISTORY_LEVEL = 5;
export const PROVENANCE_LEVEL = 5;
/** Leases, streams and commits can be listed. */
export const LISTINGS_LEVEL = 5;
/** Home groups, shards, and moves within a placement. */
export const SCALING_LEVEL = 5;
/** Access documents. Older releases would store a revocation, and continue to accept the token. */
export const ACCESS_LEVEL = 5;

/** Origins record the keys of forks, and forks record their compacted deletions. */
export const FORK_RECORDS_LEVEL = 6;
/** Bodies and patches contain numbers as the client wrote them. */
export const EXACT_NUMBERS_LEVEL = 6;
/** Nodes rewrite their snapshots for an erasure. Older ones would delete them. */
export const REWRITING_LEVEL = 6;

/** Nodes report their callers, and keep the promises that leases of leaders rely on. Namespaces can have a home region. */
export const REGIONS_LEVEL = 7;

/** Forwarded writes and reads name the subject of their client. */
export const SUBJECTS_LEVEL = 8;
/** Searches find vectors that are stored as base64. */
export const ENCODED_VECTORS_LEVEL = 8;

/** The log names the version of its rules, and each entry has a budget. */
export const RULES_LEVEL = 10;
/** Empty groups end. Older nodes would ignore their mark, and don't report their snapshots. */
export const EMPTY_GROUPS_LEVEL = 10;
export const REWINDS_LEVEL = 10;
/** Patterns have settings and home groups. Older releases would ignore their pins. */
export const PATTERNS_LEVEL = 10;
/** Namespaces with different retentions share a group. Older leaders would compact all by that of the group. */
export const OWN_RETENTION_LEVEL = 10;
/** A failed fork discards its draft, and a removed one its link. */
export const DISCARD_LEVEL = 10;
/** Claims of runs have listeners, and a waiting run can keep its lease. */
export const STAYS_LEVEL = 10;
/** Whole namespaces can be removed, and their documents and ownership rows deleted. */
export const REMOVALS_LEVEL = 10;
/** An operator can start a round of erasures. */
export const EARLY_ROUNDS_LEVEL = 10;
/** Nodes serve the pages of states and of moving namespaces as downloads. */
export const DOWNLOADS_LEVEL = 10;
/** Nodes report parts of snapshots before these have a digest. Older ones would take that for a different state. */
export const CHECKPOINTS_LEVEL = 10;
/** Groups have the index of runs, on which pools, lists across namespaces and `max_running` rely. */
export const RUN_INDEX_LEVEL = 10;

/** Runs count the deaths of their workers, and a retry can discard outcomes. */
export const RUN_ERRORS_LEVEL = 11;
/** Workers can have permits, leaders list the namespaces with due runs, and a send can have a fence. */
export const PERMITS_LEVEL = 11;
/** Runs can take messages, a batch can send runs, and triggers fire. */
export const WAKES_LEVEL = 11;
/** Nodes serve the timelines of runs. */
export const TIMELINES_LEVEL = 11;
