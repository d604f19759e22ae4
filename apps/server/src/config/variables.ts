import { LIMITS } from '#contracts';
import { DEFAULT_LIMITS } from '#transport';
import * as forms from './value-forms';
import type { ValueForm } from './value-forms';

const MEGABYTE = 1_048_576;
/** A command travels between nodes in one frame. Half of the frame is reserved for its other fields. */
const BODY_BYTES_MAX = DEFAULT_LIMITS.frameBytes / 2;

/** Each initial member opens all home groups at its first start. */
export const MAX_HOME_GROUPS = 64;

/** All environment variables of the server with their formats. The defaults are in `read-config.ts`. */
export const VARIABLES = {
  DATA_DIR: forms.path,
  REGION: forms.name('a region', 'us-west-2'),
  HTTP_HOST: forms.host,
  HTTP_PORT: forms.wholeNumber(0, 65_535, 8080),
  ADVERTISE_URL: forms.advertisedUrl,
  ADMIN_PORT: forms.wholeNumber(0, 65_535, 9090),
  ADMIN_ON_API_PORT: forms.flag,
  CAP_KEY_ACTIVE_ID: forms.name('a key id', 'prod-2026-01'),
  CAP_KEY_ACTIVE: forms.signingKey,
  CAP_KEY_NEXT_ID: forms.name('a key id', 'prod-2026-02'),
  CAP_KEY_NEXT: forms.signingKey,
  CAP_ISSUER: forms.claim('issuer', 'https://auth.example.com'),
  CAP_AUDIENCE: forms.claim('audience', 'agentstate-production'),
  OIDC_ISSUERS: forms.issuers,
  DEV_MODE: forms.flag,
  TEST_CLOCK: forms.flag,
  DEV_HOSTS: forms.list(forms.host),
  NODE_ID: forms.name('a node id', 'node-1'),
  PEER_HOST: forms.host,
  PEER_PORT: forms.wholeNumber(0, 65_535, 7400),
  CLUSTER_SECRET: forms.secret,
  CLUSTER_NODES: forms.list(forms.clusterNode),
  CLUSTER_JOIN: forms.list(forms.hostAndPort),
  REMOVAL_DRAIN_SECONDS: forms.duration('seconds', 0, 86_400, '10s'),
  EXIT_ON_REMOVAL: forms.flag,
  DEFAULT_REPLICAS: forms.wholeNumber(1, 9, 3),
  RAFT_GROUPS: forms.wholeNumber(1, MAX_HOME_GROUPS, 12),
  SHARDS: forms.wholeNumber(1, 16, 4),
  SHARD_PORT: forms.wholeNumber(0, 65_500, 8100),
  BALANCER: forms.balancerMode,
  NATS_URL: forms.list(forms.url(['nats:', 'tls:'], 'nats://127.0.0.1:4222')),
  NATS_USER: forms.natsText('a user'),
  NATS_PASSWORD: forms.natsText('a password'),
  NATS_TOKEN: forms.natsText('a token'),
  NATS_NKEY_SEED: forms.nkeySeed,
  NATS_CREDS: forms.natsCreds,
  NATS_TLS_CA_PATH: forms.path,
  NATS_TLS_CERT_PATH: forms.path,
  NATS_TLS_KEY_PATH: forms.path,
  TLS_CERT_PATH: forms.path,
  TLS_KEY_PATH: forms.path,
  TLS_CLIENT_CA_PATH: forms.path,
  PEER_TLS_CERT_PATH: forms.path,
  PEER_TLS_KEY_PATH: forms.path,
  PEER_TLS_CLIENT_CA_PATH: forms.path,
  CORS_ORIGINS: forms.list(forms.corsOrigin),
  MEMORY_LIMIT_BYTES: forms.size(128 * MEGABYTE, 1_048_576 * MEGABYTE, '1GiB'),
  SEARCH_MEMORY_BYTES: forms.size(MEGABYTE, 1_048_576 * MEGABYTE, '512MiB'),
  WRITE_BUFFER_BYTES: forms.size(16 * MEGABYTE, 1_048_576 * MEGABYTE, '192MiB'),
  MAX_BODY_BYTES: forms.size(1, BODY_BYTES_MAX, '1MiB'),
  RATE_LIMIT_QPS: forms.wholeNumber(0, 1_000_000, 200),
  QUOTA_OBJECTS: forms.wholeNumber(1, 1_000_000_000_000, 100_000),
  QUOTA_BYTES: forms.size(1, 1_000_000_000_000, '1GiB'),
  QUOTA_STREAMS: forms.wholeNumber(1, 1_000_000_000_000, 10_000),
  AUDIT_DATA_ACCESS: forms.oneOf(forms.AUDIT_LEVELS, 'writes'),
  AUDIT_LINES_PER_SECOND: forms.wholeNumber(1, 100_000, 1_000),
  MAX_CONNECTIONS_PER_ADDRESS: forms.wholeNumber(0, 1_000_000, 256),
  AUTH_FAILURE_LIMIT_QPS: forms.wholeNumber(0, 1_000_000, 1_000),
  MAX_WATCHERS: forms.wholeNumber(0, 1_000_000, 10_000),
  MAX_WATCHERS_PER_TOKEN: forms.wholeNumber(1, 1_000_000, 100),
  STREAMS_NAMESPACE: forms.namespace,
  WATCH_BUFFER_SIZE: forms.wholeNumber(1, 10_000_000, 10_000),
  WATCH_BUFFER_BYTES: forms.size(1_024, 1_024 * MEGABYTE, '10MiB'),
  HISTORY_RETENTION_SECONDS: forms.duration('seconds', 0, LIMITS.ttlSeconds, '7d'),
  HISTORY_RETENTION_BYTES: forms.size(0, 1_000_000_000_000, '1GiB'),
  ERASURE_ROUNDS_PER_DAY: forms.wholeNumber(0, 86_400, 24),
  ERASURE_READER_WAIT: forms.duration('seconds', 1, 86_400, '15m'),
  HISTORY_RETENTION_COMMITS: forms.wholeNumber(0, 1_000_000_000_000, 1_000_000),
  WAL_SEGMENT_BYTES: forms.size(65_536, 1_024 * MEGABYTE, '64MiB'),
  WAL_RETENTION_BYTES: forms.size(0, 1_048_576 * MEGABYTE, '1GiB'),
  SNAPSHOT_INTERVAL: forms.duration('seconds', 0, LIMITS.ttlSeconds, '1h'),
  SNAPSHOT_KEEP: forms.wholeNumber(0, 10_000, 24),
  BACKUP_TARGETS: forms.list(forms.backupTarget),
  BACKUP_INTERVAL: forms.duration('seconds', 1, 86_400, '60s'),
  BACKUP_TIMEOUT: forms.duration('seconds', 1, 3_600, '60s'),
  BACKUP_PATH_STYLE: forms.flag,
  BACKUP_RETENTION_SECONDS: forms.duration('seconds', 0, LIMITS.ttlSeconds, '30d'),
  RAFT_HEARTBEAT_MS: forms.duration('milliseconds', 5, 60_000, '100'),
  RAFT_ELECTION_TIMEOUT_MS: forms.duration('milliseconds', 20, 600_000, '1000'),
  RAFT_SKIP_ENTRIES: forms.list(forms.entryName),
  MAX_CLOCK_OFFSET_MS: forms.duration('milliseconds', 1_000, 3_600_000, '5s'),
  API_WORKERS: forms.wholeNumber(0, 256, 0),
  LOG_LEVEL: forms.logLevel,
  TRACE_SPANS_PER_SECOND: forms.wholeNumber(1, 100_000, 500),
} satisfies Record<string, ValueForm<unknown>>;

export type VariableName = keyof typeof VARIABLES;

export type ValueOf<Name extends VariableName> =
  (typeof VARIABLES)[Name] extends ValueForm<infer Value> ? Value : never;

export interface Read {
  /** Returns the value of a variable; `undefined` if it is not set, or its file is empty. */
  <Name extends VariableName>(name: Name): ValueOf<Name> | undefined;
  /** For a variable without a value, returns the beginning of a message if the cause is an empty file. */
  emptyFile(name: VariableName): string | undefined;
}

/** Variables that can also be read from a file, named by `<name>_FILE`, as orchestrators mount secrets. */
export const FILE_VARIABLES: readonly VariableName[] = [
  'CAP_KEY_ACTIVE_ID',
  'CAP_KEY_ACTIVE',
  'CAP_KEY_NEXT_ID',
  'CAP_KEY_NEXT',
  'OIDC_ISSUERS',
  'CLUSTER_SECRET',
  'NATS_USER',
  'NATS_PASSWORD',
  'NATS_TOKEN',
  'NATS_NKEY_SEED',
  'NATS_CREDS',
];

/** Variables whose values must never appear in a message. */
export const SECRET_VARIABLES: readonly VariableName[] = [
  'CAP_KEY_ACTIVE',
  'CAP_KEY_NEXT',
  'CLUSTER_SECRET',
  'NATS_URL',
  'NATS_USER',
  'NATS_PASSWORD',
  'NATS_TOKEN',
  'NATS_NKEY_SEED',
  'NATS_CREDS',
];
