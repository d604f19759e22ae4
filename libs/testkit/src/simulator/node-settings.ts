import type { RaftConfig } from '#raft';
import type { SeededStream } from './random';

export const TICK_MS = 20;
export const ELECTION_TICKS = 10;

/** Small enough that a short run reaches every limit: segments fill up, entries leave memory, messages are split. */
export const LIMITS_OF_A_RUN = {
  log: { segmentBytes: 16_384, recentBytes: 16_384, lowWaterBytes: 65_536 },
  node: {
    tickMs: TICK_MS,
    replicaLimits: { maxPendingProposals: 64, maxPendingReads: 64, rowCacheBytes: 16_384 },
    watchLimits: {
      maxWatchers: 100,
      maxWatchersPerOwner: 100,
      bufferEvents: 64,
      bufferBytes: 65_536,
      bookmarkMs: 200,
      keepAliveMs: 1_000,
      stallMs: 2_000,
      pageBytes: 4_096,
    },
    tuning: {
      housekeepingMs: 150,
      // Slow links are a fault here. Only runs with distance let leaders follow their callers.
      distantMs: Infinity,
      grantsLeases: false,
      keepEntries: 20,
      trimEveryEntries: 10,
      indexRowsPerStep: 1,
      snapshotChunkBytes: 4_096,
      snapshotIdleMs: 1_000,
      snapshotChunkTimeoutMs: 300,
      snapshotChunkAttempts: 4,
      transferResumeMs: 5_000,
    },
    snapshotPolicy: { intervalMs: 0, keep: 2, keepRequested: 2, logBytes: 65_536 },
    maxClockOffsetMs: 5_000,
    historyRetentionMs: 24 * 3_600_000,
    historyRetentionCommits: 1_000_000,
    historyRetentionBytes: 1_073_741_824,
    erasureRoundsPerDay: 24,
    erasureReaderWaitMs: 20_000,
  },
} as const;

/** Few enough that a run exceeds them, but enough for most interrupted watchers to resume. */
export const SHORT_HISTORY = { historyRetentionCommits: 100 } as const;

/** Often enough that faults, moves and erasures meet snapshots that are being taken or verified. */
export const FREQUENT_SNAPSHOTS = {
  snapshotPolicy: { ...LIMITS_OF_A_RUN.node.snapshotPolicy, intervalMs: 700 },
} as const;

/** Small enough that sending a state takes longer than the log keeps its entries while clients write. */
export const SMALL_CHUNKS = { snapshotChunkBytes: 256 } as const;

/** Batches, merges and pieces of forks pause several times, and for long enough that messages and faults come between. */
export const SHORT_STEPS = { stepBytes: 1_024, turnMs: 0.1 } as const;

/** Regions with distance: a round trip takes a tenth of the election timeout, as in a real cluster. */
export const DISTANCE = { oneWayMs: 10, tuning: { distantMs: 10, grantsLeases: true } } as const;

export function raftSettings(random: SeededStream): Omit<RaftConfig, 'id' | 'random'> {
  return {
    electionTimeoutTicks: ELECTION_TICKS,
    heartbeatTicks: 2,
    maxMessageBytes: 1_024,
    maxInflightMessages: 8,
    maxInflightBytes: 8_192,
    maxDirectBytes: 900,
    maxUncommittedBytes: 16_384,
    maxCommittedBytes: 2_048,
    preVote: !random.chance(0.1),
    checkQuorum: true,
  };
}
