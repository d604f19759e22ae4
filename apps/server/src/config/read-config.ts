import { LIMITS } from '#contracts';
import { dataDirOf } from './data-dir';
import { type FileBudget, fileBudget, MOST_OPEN_FILES } from './file-budget';
import { diskBytesOf, logBudget } from './log-budget';
import { isLoopback } from './loopback';
import { availableBytes } from './memory-budget';
import { natsConfig } from './nats-config';
import { filePathOf, reader } from './read-variable';
import type { CapabilityKey, ServerConfig, TlsFiles } from './server-config';
import { SERVER_LIMITS } from './server-limits';
import { StartError } from './start-error';
import { MAX_HOME_GROUPS, VARIABLES, type Read } from './variables';

const KEY_VARIABLES = ['CAP_KEY_ACTIVE_ID', 'CAP_KEY_ACTIVE', 'CAP_KEY_NEXT_ID', 'CAP_KEY_NEXT'] as const;

/**
 * Reads the server configuration from environment variables. Empty variables count as unset, because container tools
 * write them that way. Throws a {@link StartError} that names the variable, its format and an example.
 */
export function readConfig(environment: NodeJS.ProcessEnv, openFiles = MOST_OPEN_FILES): ServerConfig {
  const read = reader(environment);
  const devMode = read('DEV_MODE') ?? false;
  const nodeId = read('NODE_ID') ?? 'node-1';
  const clusterNodes = read('CLUSTER_NODES') ?? [];
  const self = clusterNodes.find(({ name }) => name === nodeId);
  const shards = read('SHARDS') ?? 1;
  const homeGroups =
    read('RAFT_GROUPS') ?? Math.min(MAX_HOME_GROUPS, Math.max(1, clusterNodes.length) * shards);
  const { dataDir, walSegmentBytes, walRetentionBytes } = diskSettings(environment, shards);
  const files = fileBudget(openFiles, homeGroups / shards, walRetentionBytes / shards / walSegmentBytes);
  const config: ServerConfig = {
    dataDir,
    region: read('REGION') ?? self?.region ?? 'local',
    nodeId,
    devMode,
    hasTestClock: read('TEST_CLOCK') ?? false,
    httpHost: read('HTTP_HOST') ?? (devMode ? '127.0.0.1' : '0.0.0.0'),
    devHosts: read('DEV_HOSTS') ?? [],
    httpPort: read('HTTP_PORT') ?? 8080,
    advertiseUrl: read('ADVERTISE_URL'),
    adminPort: read('ADMIN_PORT') ?? 9090,
    adminOnApiPort: read('ADMIN_ON_API_PORT') ?? true,
    ...tokenSigners(read, devMode),
    tokenIssuer: read('CAP_ISSUER'),
    tokenAudience: read('CAP_AUDIENCE'),
    peerHost: read('PEER_HOST'),
    peerPort: read('PEER_PORT') ?? self?.port ?? 7400,
    ...clusterSecretOf(read),
    clusterNodes,
    clusterJoin: read('CLUSTER_JOIN') ?? [],
    defaultReplicas: read('DEFAULT_REPLICAS') ?? defaultReplicasFor(clusterNodes.length),
    homeGroups,
    balancer: read('BALANCER') ?? 'all',
    shards,
    shardPort: read('SHARD_PORT') ?? 0,
    nats: natsConfig(read),
    tls: tlsFiles(read, ''),
    peerTls: tlsFiles(read, 'PEER_'),
    corsOrigins: read('CORS_ORIGINS') ?? (devMode ? ['localhost'] : []),
    memoryLimitBytes: read('MEMORY_LIMIT_BYTES') ?? availableBytes(),
    searchMemoryBytes: read('SEARCH_MEMORY_BYTES'),
    writeBufferBytes: read('WRITE_BUFFER_BYTES'),
    maxBodyBytes: read('MAX_BODY_BYTES') ?? LIMITS.bodyBytes,
    rateLimitQps: read('RATE_LIMIT_QPS') ?? 0,
    defaultQuota: defaultQuota(read),
    auditDataAccess: read('AUDIT_DATA_ACCESS') ?? 'none',
    auditLinesPerSecond: read('AUDIT_LINES_PER_SECOND') ?? 1_000,
    authFailureLimitQps: read('AUTH_FAILURE_LIMIT_QPS') ?? 1_000,
    ...connectionLimits(read, files),
    streamsNamespace: read('STREAMS_NAMESPACE') ?? 'streams',
    watchBufferEvents: read('WATCH_BUFFER_SIZE') ?? 10_000,
    watchBufferBytes: read('WATCH_BUFFER_BYTES') ?? 10_485_760,
    historyRetentionSeconds: read('HISTORY_RETENTION_SECONDS') ?? 604_800,
    historyRetentionCommits: read('HISTORY_RETENTION_COMMITS') ?? Number.MAX_SAFE_INTEGER,
    historyRetentionBytes: read('HISTORY_RETENTION_BYTES') ?? 1_073_741_824,
    ...erasures(read),
    walSegmentBytes,
    walRetentionBytes,
    snapshotIntervalSeconds: read('SNAPSHOT_INTERVAL') ?? 86_400,
    snapshotKeep: read('SNAPSHOT_KEEP') ?? 7,
    requestedSnapshotKeep: read('SNAPSHOT_KEEP') ?? 0,
    backupTargets: backupTargets(read),
    backupIntervalSeconds: read('BACKUP_INTERVAL') ?? 60,
    backupTimeoutSeconds: read('BACKUP_TIMEOUT') ?? 60,
    backupPathStyle: read('BACKUP_PATH_STYLE'),
    backupRetentionSeconds: read('BACKUP_RETENTION_SECONDS') ?? 2_592_000,
    ...removal(read),
    raftHeartbeatMs: read('RAFT_HEARTBEAT_MS') ?? 100,
    raftElectionTimeoutMs: read('RAFT_ELECTION_TIMEOUT_MS') ?? 1_000,
    raftSkipEntries: read('RAFT_SKIP_ENTRIES') ?? [],
    maxClockOffsetMs: read('MAX_CLOCK_OFFSET_MS') ?? 5_000,
    logLevel: read('LOG_LEVEL') ?? 'info',
    otlpSignals: otlpSignals(environment),
    traceSpansPerSecond: read('TRACE_SPANS_PER_SECOND') ?? 500,
  };
  checkTogether(config);
  if (read('API_WORKERS')) throw new StartError('API_WORKERS is not supported. Use SHARDS instead.');
  return config;
}

/** Paths of the files that signing keys are read from; empty if all keys are set directly. */
export function capabilityKeyFiles(environment: NodeJS.ProcessEnv): readonly string[] {
  return KEY_VARIABLES.flatMap((name) => filePathOf(environment, name) ?? []);
}

/** Reads only the signing keys. Throws like {@link readConfig}, and also if there is no key or issuer. */
export function readCapabilityKeys(environment: NodeJS.ProcessEnv): readonly CapabilityKey[] {
  return tokenSigners(reader(environment), false).capabilityKeys;
}

function diskSettings(
  environment: NodeJS.ProcessEnv,
  shards: number,
): Pick<ServerConfig, 'dataDir' | 'walSegmentBytes' | 'walRetentionBytes'> {
  const read = reader(environment);
  const dataDir = dataDirOf(environment);
  const walSegmentBytes = read('WAL_SEGMENT_BYTES') ?? 67_108_864;
  const walRetentionBytes =
    read('WAL_RETENTION_BYTES') ?? logBudget(diskBytesOf(dataDir), walSegmentBytes, shards);
  return { dataDir, walSegmentBytes, walRetentionBytes };
}

/**
 * Up to five initial members all hold the default placement (docs/adr/0004-default-replicas.md). Five nodes then
 * tolerate the loss of any two.
 */
function defaultReplicasFor(firstMembers: number): number {
  return Math.max(3, Math.min(5, firstMembers));
}

function connectionLimits(
  read: Read,
  files: FileBudget,
): Pick<ServerConfig, 'files' | 'maxWatchers' | 'maxWatchersPerToken' | 'maxConnectionsPerAddress'> {
  // A given limit may exceed the budget, because watches over HTTP/2 share connections.
  const maxWatchers = read('MAX_WATCHERS') ?? Math.min(SERVER_LIMITS.watchers, files.watchers);
  return {
    files,
    maxWatchers,
    maxWatchersPerToken: read('MAX_WATCHERS_PER_TOKEN') ?? watchersPerToken(maxWatchers),
    maxConnectionsPerAddress:
      read('MAX_CONNECTIONS_PER_ADDRESS') ??
      maxWatchers + SERVER_LIMITS.requestConnections - SERVER_LIMITS.connectionsForOthers,
  };
}

/** Keeps one token from using up all watchers. Small limits are not divided: such nodes mostly serve one client. */
function watchersPerToken(maxWatchers: number): number {
  return Math.min(maxWatchers, Math.max(100, Math.floor(maxWatchers / 10)));
}

/** Accepts any value, because platforms inject these variables. */
function otlpSignals(environment: NodeJS.ProcessEnv): ServerConfig['otlpSignals'] {
  const read = (name: string): string =>
    environment[`OTEL_${name.toUpperCase()}`]?.trim().toLowerCase() ?? '';
  if (read('SDK_DISABLED') === 'true') return [];
  return (['traces', 'metrics'] as const).filter((signal) => {
    const exporters = read(`${signal}_EXPORTER`);
    if (exporters !== '') return exporters.split(/\s*,\s*/).includes('otlp');
    return read(`EXPORTER_OTLP_${signal}_ENDPOINT`) !== '' || read('EXPORTER_OTLP_ENDPOINT') !== '';
  });
}

function defaultQuota(read: Read): ServerConfig['defaultQuota'] {
  const quota = {
    objects: read('QUOTA_OBJECTS'),
    bytes: read('QUOTA_BYTES'),
    streams: read('QUOTA_STREAMS'),
  };
  return Object.values(quota).some((limit) => limit !== undefined) ? quota : undefined;
}

function clusterSecretOf(read: Read): Pick<ServerConfig, 'clusterSecret' | 'clusterSecretAbsence'> {
  const clusterSecret = read('CLUSTER_SECRET');
  if (clusterSecret !== undefined) return { clusterSecret };
  return { clusterSecretAbsence: read.emptyFile('CLUSTER_SECRET') ?? 'CLUSTER_SECRET is not set' };
}

function tokenSigners(
  read: Read,
  devMode: boolean,
): Pick<ServerConfig, 'capabilityKeys' | 'oidcIssuers' | 'isOpen'> {
  const oidcIssuers = read('OIDC_ISSUERS') ?? [];
  const keys = capabilityKeys(read, devMode || oidcIssuers.length > 0);
  return { capabilityKeys: keys, oidcIssuers, isOpen: keys.length + oidcIssuers.length === 0 };
}

function capabilityKeys(read: Read, isOptional: boolean): CapabilityKey[] {
  const active = read('CAP_KEY_ACTIVE');
  const next = read('CAP_KEY_NEXT');
  const activeId = read('CAP_KEY_ACTIVE_ID') ?? 'active';
  const nextId = read('CAP_KEY_NEXT_ID') ?? 'next';
  if (!active) {
    if (isOptional && !next) return [];
    const emptyKey = read.emptyFile('CAP_KEY_ACTIVE');
    if (emptyKey)
      throw new StartError(
        `${emptyKey}. Write a key into it. Example: the output of openssl rand -base64 32`,
      );
    if (next) throw new StartError('CAP_KEY_NEXT is set without CAP_KEY_ACTIVE. Set CAP_KEY_ACTIVE too.');
    const emptyIssuers = read.emptyFile('OIDC_ISSUERS');
    if (emptyIssuers)
      throw new StartError(`${emptyIssuers}. Write the list of issuers into it, or set CAP_KEY_ACTIVE.`);
    throw new StartError(
      `CAP_KEY_ACTIVE is not set. Set it to ${VARIABLES.CAP_KEY_ACTIVE.form}. ` +
        `Example: CAP_KEY_ACTIVE="$(openssl rand -base64 32)". With an identity provider, set OIDC_ISSUERS instead. For development, DEV_MODE=true runs without keys.`,
    );
  }
  if (next && nextId === activeId && !next.equals(active)) {
    throw new StartError(
      'CAP_KEY_NEXT_ID must differ from CAP_KEY_ACTIVE_ID, because the keys differ. ' +
        `Example: CAP_KEY_NEXT_ID=${VARIABLES.CAP_KEY_NEXT_ID.example}`,
    );
  }
  return [{ id: activeId, key: active }, ...(next ? [{ id: nextId, key: next }] : [])];
}

function removal(read: Read): Pick<ServerConfig, 'removalDrainSeconds' | 'exitsOnRemoval'> {
  return {
    removalDrainSeconds: read('REMOVAL_DRAIN_SECONDS') ?? 0,
    exitsOnRemoval: read('EXIT_ON_REMOVAL') ?? true,
  };
}

function backupTargets(read: Read): ServerConfig['backupTargets'] {
  const targets = read('BACKUP_TARGETS') ?? [];
  const byRegion = new Map(targets.map(({ region, location }) => [region, location]));
  const buckets = targets.flatMap(({ location }) => ('bucket' in location ? [location.bucket] : []));
  if (byRegion.size < targets.length || new Set(buckets).size < buckets.length) {
    throw new StartError(
      'BACKUP_TARGETS must have one target for each region, each in a bucket of its own: pinned namespaces would leave ' +
        'their regions otherwise. Example: BACKUP_TARGETS=us-west-2=s3://backups-us,eu-west-1=s3://backups-eu',
    );
  }
  return byRegion;
}

function tlsFiles(read: Read, prefix: '' | 'PEER_'): TlsFiles | undefined {
  const certPath = read(`${prefix}TLS_CERT_PATH`);
  const keyPath = read(`${prefix}TLS_KEY_PATH`);
  const clientCaPath = read(`${prefix}TLS_CLIENT_CA_PATH`);
  if (!certPath && !keyPath && !clientCaPath) return undefined;
  if (!certPath || !keyPath) {
    const missing = `${prefix}${certPath ? 'TLS_KEY_PATH' : 'TLS_CERT_PATH'}`;
    throw new StartError(
      `${missing} must be a path, because TLS is on. Example: ${missing}=/etc/tls/tls.pem`,
    );
  }
  return { certPath, keyPath, clientCaPath };
}

const MIN_SHARD_BYTES = 384 * 1_048_576;

function checkTogether(config: ServerConfig): void {
  if (config.hasTestClock) checkTestClock(config);
  if (config.isOpen && !isLoopback(config.httpHost) && config.devHosts.length === 0) {
    throw new StartError(
      `HTTP_HOST=${config.httpHost} would expose a server without a signing key to the network. Set CAP_KEY_ACTIVE. ` +
        'If only trusted clients can reach it, list the host names that they use in DEV_HOSTS. Example: DEV_HOSTS=localhost',
    );
  }
  if (config.shards > 1 && config.memoryLimitBytes < config.shards * MIN_SHARD_BYTES) {
    throw new StartError(
      `SHARDS=${config.shards} needs at least 384 MiB of memory for each shard. Lower it, or raise the memory limit.`,
    );
  }
  if (config.raftElectionTimeoutMs < 3 * config.raftHeartbeatMs) {
    throw new StartError(
      `RAFT_ELECTION_TIMEOUT_MS must be at least three times RAFT_HEARTBEAT_MS (${config.raftHeartbeatMs}). ` +
        `Example: RAFT_ELECTION_TIMEOUT_MS=${10 * config.raftHeartbeatMs}`,
    );
  }
  if (config.httpPort !== 0 && config.httpPort === config.adminPort) {
    throw new StartError(
      `ADMIN_PORT must differ from HTTP_PORT (${config.httpPort}). Example: ADMIN_PORT=9090`,
    );
  }
}

function checkTestClock({ devMode, clusterNodes, clusterJoin, shards }: ServerConfig): void {
  if (!devMode)
    throw new StartError(
      'TEST_CLOCK=true is only for tests. Remove it, or set DEV_MODE=true on a test node.',
    );
  if (clusterNodes.length > 1 || clusterJoin.length > 0 || shards > 1)
    throw new StartError(
      'TEST_CLOCK=true needs a lone node with one shard. Remove it, or remove CLUSTER_NODES, CLUSTER_JOIN and SHARDS.',
    );
}

function erasures(read: Read): Pick<ServerConfig, 'erasureRoundsPerDay' | 'erasureReaderWaitSeconds'> {
  return {
    erasureRoundsPerDay: read('ERASURE_ROUNDS_PER_DAY') ?? 24,
    erasureReaderWaitSeconds: read('ERASURE_READER_WAIT') ?? 900,
  };
}
