import type { Issuer } from '#tokens';
import type { Location } from '#backup';
import type { NatsCredentials } from '#nats';
import type { AuditLevel, BalancerMode, EntryName, Quota } from '#replication';
import type { FileBudget } from './file-budget';

/** An initial member of a cluster, as listed in `CLUSTER_NODES`. */
export interface ClusterNode {
  readonly name: string;
  readonly host: string;
  readonly port: number;
  readonly region: string;
}

/** A key that signs capabilities; `key` is never logged. */
export interface CapabilityKey {
  readonly id: string;
  readonly key: Buffer;
}

export interface TlsFiles {
  readonly certPath: string;
  readonly keyPath: string;
  readonly clientCaPath?: string;
}

/** Connection settings for NATS. `credentials` are never logged. */
export interface NatsConfig {
  readonly urls: readonly string[];
  readonly credentials: NatsCredentials;
  readonly tls?: { readonly caPath?: string; readonly certPath?: string; readonly keyPath?: string };
}

export interface HostAndPort {
  readonly host: string;
  readonly port: number;
}

export type LogLevel = 'trace' | 'debug' | 'info' | 'warn' | 'error' | 'fatal' | 'silent';

/** Complete server configuration, parsed and validated. Names include the unit. */
export interface ServerConfig {
  readonly dataDir: string;
  readonly region: string;
  readonly nodeId: string;
  readonly devMode: boolean;
  readonly hasTestClock: boolean;
  readonly httpHost: string;
  /** Host names accepted by a server without keys, in addition to those of loopback. */
  readonly devHosts: readonly string[];
  /** 0 picks a free port, for `adminPort` too. */
  readonly httpPort: number;
  /** The URL at which clients reach this node directly. Empty: none. `undefined`: derived from its peer address. */
  readonly advertiseUrl: string | undefined;
  readonly adminPort: number;
  readonly adminOnApiPort: boolean;
  /** Dev mode without keys and issuers: every request is authorized. */
  readonly isOpen: boolean;
  readonly oidcIssuers: readonly Issuer[];
  /** Active key first. */
  readonly capabilityKeys: readonly CapabilityKey[];
  /** The `iss` and `aud` that tokens must have, if set. */
  readonly tokenIssuer?: string;
  readonly tokenAudience?: string;
  readonly peerHost?: string;
  readonly peerPort: number;
  readonly clusterSecret?: string;
  /** Without `clusterSecret`, the reason, as the beginning of a message. */
  readonly clusterSecretAbsence?: string;
  readonly clusterNodes: readonly ClusterNode[];
  readonly clusterJoin: readonly HostAndPort[];
  readonly defaultReplicas: number;
  /** Number of groups of a new cluster. */
  readonly homeGroups: number;
  readonly balancer: BalancerMode;
  readonly shards: number;
  /** The direct port of the first shard; the others use the following ones. 0 picks free ports. */
  readonly shardPort: number;
  readonly nats?: NatsConfig;
  readonly tls?: TlsFiles;
  readonly peerTls?: TlsFiles;
  /** Exact origins, or `*`. `localhost` allows any port of this machine and is the default in dev mode. */
  readonly corsOrigins: readonly string[];
  /** Memory that the node may use; `memoryBudget` divides it. */
  readonly memoryLimitBytes: number;
  /** Memory of all search indexes, if it differs from their share of the limit. */
  readonly searchMemoryBytes: number | undefined;
  /** RocksDB's write buffers in each shard. It also reserves disk space in proportion to them. */
  readonly writeBufferBytes?: number | undefined;
  readonly maxBodyBytes: number;
  /** Requests per second and namespace; 0 disables the limit. */
  readonly rateLimitQps: number;
  /** Defaults for the settings `quota` and `audit` of namespaces. */
  readonly defaultQuota: Quota | undefined;
  readonly auditDataAccess: AuditLevel;
  readonly auditLinesPerSecond: number;
  /** TCP connections per address, both ports together; 0 disables the limit. */
  readonly maxConnectionsPerAddress: number;
  /**
   * Rejected tokens per second and address before further tokens of the address are refused unchecked; 0 disables the
   * limit.
   */
  readonly authFailureLimitQps: number;
  readonly maxWatchers: number;
  readonly maxWatchersPerToken: number;
  readonly files: FileBudget;
  /** The namespace of the streams under `/v1/stream/`. */
  readonly streamsNamespace: string;
  readonly watchBufferEvents: number;
  readonly watchBufferBytes: number;
  readonly historyRetentionSeconds: number;
  readonly historyRetentionCommits: number;
  readonly historyRetentionBytes: number;
  /** 0 disables erasures. */
  readonly erasureRoundsPerDay: number;
  readonly erasureReaderWaitSeconds: number;
  readonly walSegmentBytes: number;
  /** Maximum size of the log segments kept for rolling snapshots forward. */
  readonly walRetentionBytes: number;
  /** Seconds between two scheduled snapshots; 0 disables them. */
  readonly snapshotIntervalSeconds: number;
  /** Number of scheduled snapshots to keep; 0 keeps all while the disk has space. */
  readonly snapshotKeep: number;
  /** Number of requested snapshots to keep; 0 keeps all. */
  readonly requestedSnapshotKeep: number;
  /** Where each region's backups are stored; empty if there are none. */
  readonly backupTargets: ReadonlyMap<string, Location>;
  readonly backupIntervalSeconds: number;
  /** Time for one request to S3, including its body and its retries. */
  readonly backupTimeoutSeconds: number;
  /** Whether URLs of S3 have the bucket in their path. `undefined`: only with a custom endpoint. */
  readonly backupPathStyle: boolean | undefined;
  /** Time for which every moment can be restored; 0 keeps all backups. */
  readonly backupRetentionSeconds: number;
  readonly raftHeartbeatMs: number;
  readonly raftElectionTimeoutMs: number;
  /** Log entries that every node skips, because applying them fails. */
  readonly raftSkipEntries: readonly EntryName[];
  readonly removalDrainSeconds: number;
  readonly exitsOnRemoval: boolean;
  readonly maxClockOffsetMs: number;
  readonly logLevel: LogLevel;
  /** The signals to export. The OpenTelemetry SDK reads its other variables itself. */
  readonly otlpSignals: readonly ('traces' | 'metrics')[];
  readonly traceSpansPerSecond: number;
}
