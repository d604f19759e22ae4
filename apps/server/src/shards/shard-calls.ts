import type { MetricObjectWithValues, MetricValue } from 'prom-client';
import type { JobReport, ReadinessCheck, SnapshotOperations } from '#replication';

export type ShardMetric = Omit<MetricObjectWithValues<MetricValue<string>>, 'collect'>;

/** The functions that the shards of a node call in each other. Arguments and results are copied. */
export interface ShardCalls extends Pick<SnapshotOperations, 'isTaking' | 'manifest' | 'planTrim' | 'trim'> {
  ping(): void;
  readiness(): readonly ReadinessCheck[];
  jobs(): readonly JobReport[];
  metrics(): Promise<readonly ShardMetric[]>;
  /** Returns a number for the two calls below; `undefined` if the shard has no such replica. */
  openDump(ns: string | undefined): Promise<number | undefined>;
  readDump(dump: number, maxBytes: number): readonly Uint8Array[];
  closeDump(dump: number): void;
  /** Another shard has deleted its parts of these snapshots. */
  deleteSnapshots(snapshotIds: readonly string[]): Promise<void>;
  leave(): void;
  stop(): void;

  // Only the first shard handles these:

  /** Returns the shards that have data. */
  running(): readonly number[];
  /** Rejects if a shard that has started does not respond. */
  pingAll(): Promise<void>;
  report(shard: number, state: 'serving' | 'removed'): void;
  relay(shard: number, name: keyof ShardCalls, args: readonly unknown[]): Promise<unknown>;
}
