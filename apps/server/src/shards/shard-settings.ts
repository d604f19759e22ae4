import { existsSync, readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { shardFolder, shardsIn } from '#snapshots';
import type { ServerConfig } from '../config';

/** The variable in which the first shard passes a {@link ShardStart} to the others. */
export const START_VARIABLE = 'AGENTSTATE_SHARD';

/** The peer port of a node, which all its shards use. */
export interface SharedPeerPort {
  /** For other nodes. */
  readonly address: { readonly host: string; readonly port: number };
  /** For the shards of this node. */
  readonly local: { readonly host: string; readonly port: number };
  /** Only on a single node, which has no cluster secret: a random one for its shards. */
  readonly ownSecret: string | undefined;
}

/** The settings of a shard that the node's environment doesn't contain. */
export interface ShardStart {
  readonly shard: number;
  readonly httpPort: number;
  readonly peers: SharedPeerPort;
}

export function shardStartIn(environment: NodeJS.ProcessEnv): ShardStart | undefined {
  const text = environment[START_VARIABLE];
  return text === undefined ? undefined : (JSON.parse(text) as ShardStart);
}

/** Gives a shard its folder, and its share of the node's memory and disk. */
export function configOfShard(node: ServerConfig, shard: number): ServerConfig {
  const share = (bytes: number): number => Math.ceil(bytes / node.shards);
  return {
    ...node,
    dataDir: shardFolder(node.dataDir, shard),
    memoryLimitBytes: share(node.memoryLimitBytes),
    searchMemoryBytes: node.searchMemoryBytes && share(node.searchMemoryBytes),
    walRetentionBytes: share(node.walRetentionBytes),
  };
}

/** Besides its event loop, a shard has threads for RocksDB, the log and garbage collection. */
const CPUS_PER_SHARD = 2;
const BYTES_PER_SHARD = 1_073_741_824;
const MAX_DEFAULT_SHARDS = 8;

/**
 * Returns the number of shards without `SHARDS`. A node keeps the number that it has, because a change copies data. A new
 * one derives it from the limits of its container.
 */
export function defaultShards(
  { dataDir, devMode, memoryLimitBytes }: Pick<ServerConfig, 'dataDir' | 'devMode' | 'memoryLimitBytes'>,
  cpus = containerCpus(),
): number {
  const stored = Math.max(...shardsIn(dataDir)) + 1;
  if (stored > 1 || devMode || existsSync(join(dataDir, 'node.json'))) return stored;
  const fitting = Math.min(cpus / CPUS_PER_SHARD, memoryLimitBytes / BYTES_PER_SHARD, MAX_DEFAULT_SHARDS);
  return Math.max(1, Math.floor(fitting));
}

/** The CPU limit of this process in cgroups v2 or v1; 0 without one. */
function containerCpus(): number {
  const read = (name: string): string => {
    const file = `/sys/fs/cgroup/${name}`;
    return existsSync(file) ? readFileSync(file, 'utf8') : '';
  };
  const limit = read('cpu.max') || `${read('cpu/cpu.cfs_quota_us')} ${read('cpu/cpu.cfs_period_us')}`;
  const [quota = 0, period = 1] = limit.split(/\s+/).map(Number);
  return quota > 0 ? Math.min(quota / period, availableParallelism()) : 0;
}
