import { hash, randomBytes } from 'node:crypto';
import { isIPv6 } from 'node:net';
import { META_GROUP, NO_MEMBER } from '#contracts';
import {
  type DefaultSettings,
  describeHealth,
  hasOtherNodes,
  type Health,
  Node,
  NODE_TUNING,
  type Engine,
  type NodeObserver,
  type NodeOptions,
  type WatchBus,
} from '#replication';
import { SYSTEM_CLOCK, SYSTEM_RANDOM } from '#transport';
import { monotonicFactory } from 'ulid';
import { memoryBudget, programVersion, type ServerConfig } from '../config';
import type { Logger } from '../logging';
import type { EngineGauges } from '../metrics';
import { type NodeData, groupsPerShard } from '../storage';
import {
  announcedShards,
  clusterSecret,
  connectPeers,
  type NodeContext,
  type PeerNetwork,
} from './peer-network';
import { openSkippedTime } from './skipped-time-file';

/**
 * Starts the node with its stored data, and returns its engine. A member of a cluster replaces a corrupt log first.
 */
export async function startNode(context: NodeContext): Promise<Engine> {
  try {
    return await openNode(context);
  } catch (error) {
    if (!(await context.storage.repairLogAfter(error))) throw error;
    return await openNode(context);
  }
}

async function openNode(context: NodeContext): Promise<Engine> {
  const { config, metrics, storage, shards, lifecycle } = context;
  let peers: PeerNetwork | undefined;
  let bus: WatchBus | undefined;
  try {
    peers = await connectPeers(context);
    const { identity, network, introductions, address, local, ownSecret } = peers;
    const data = await storage.openData(identity);
    const ulid = monotonicFactory();
    bus = await openBus(peers, context);
    const node = await Node.open({
      identity,
      programVersion: programVersion(),
      identities: storage.identities,
      ...data,
      newSnapshotId: (prefix) => `${prefix}-${ulid()}`,
      network,
      introductions,
      bus,
      address: {
        ...address,
        region: config.region,
        shards: announcedShards(config),
        ...urls(context, address.host),
      },
      addressOverrides: new Map(
        [...config.clusterNodes, { ...local, name: config.nodeId }].map((node) => [node.name, node]),
      ),
      ...defaultSettings(config),
      balancer: config.balancer,
      clock: SYSTEM_CLOCK,
      testClock: config.hasTestClock ? await openSkippedTime(config.dataDir) : undefined,
      random: SYSTEM_RANDOM,
      backups: context.backups,
      derived: context.derived,
      digest: (bytes) => hash('sha256', bytes, 'hex'),
      watchObserver: watchObserver(context),
      tracer: context.tracing,
      ...engineSettings(config, groupsPerShard(identity, config)),
      observer: nodeObserver(context),
      onFatal: storage.fail,
      removalDrain: { minimumMs: config.removalDrainSeconds * 1_000, onChange: lifecycle.removalChanged },
      // A second SIGTERM would interrupt the shutdown that the first one started.
      onRemoved: once(() => stopRemovedNode(context)),
    });
    peers.serve(node);
    storage.keptBytes = () => node.engine.disk.keptBytes();
    storage.isRoomAwaited = () => node.diskStatus().waits.length > 0;
    metrics.readGauges(() => gauges(node, data, bus));
    metrics.readQuotas(() => node.quotas.report());
    metrics.readRuns(node.runs);
    metrics.readTriggers(() => node.triggers.throttled());
    await shards.startOthers({
      httpPort: lifecycle.httpPort,
      peers: { address, local, ownSecret },
    });
    return node.engine;
  } catch (error) {
    await storage.closeLog();
    await bus?.close();
    await peers?.network.close();
    throw error;
  }
}

function nodeObserver(context: NodeContext): NodeObserver {
  const { metrics, logger, shards, storage, lifecycle } = context;
  return {
    corruptionFound: (error, group) => {
      storage.reportCorruption(error, group);
      if (group === META_GROUP)
        lifecycle.startingOn = 'group 0 is damaged; waiting for a copy from another node';
    },
    repaired: (group) => logger.info({ group }, 'repaired a damaged group'),
    leaderChanged: (group) => {
      // All shards follow the meta group, but the node counts each change once.
      if (group !== META_GROUP || shards.own === 0) metrics.raftLeaderChanged(group);
    },
    waits: metrics.waits,
    overloaded: (callers) =>
      logger.warn(
        { callers: callers.map(({ workMs, ...caller }) => ({ ...caller, work_ms: Math.round(workMs) })) },
        'clients send more work than this node can do; refusing requests of the heaviest callers',
      ),
    proposalFailed: (_, reason) => metrics.raftProposalFailed(reason),
    snapshotTaken: (result, seconds) => metrics.snapshotTaken(result, seconds),
    statesDiffer: (what) => {
      metrics.statesDiffered();
      logger.error({ alarm: 'states_differ' }, what);
    },
    logHeld: (isHeld) => logHeldLog(isHeld, context),
    clockOff: (offsetMs) => logClock(offsetMs, logger),
    logTimeAhead: (aheadMs) => logFutureTime(aheadMs, logger),
    diskHung: (isHung) => logHungDisk(isHung, logger),
    healthChanged: (group, health) => logHealth(group, health, logger),
    restorePointsChanged: (what, fields) => logger.warn(fields, what),
    warning: (what, error) => logger.warn({ err: error }, what),
  };
}

function logClock(offsetMs: number, logger: Logger): void {
  if (offsetMs === 0) return logger.info('clock agrees with the trusted time and the other nodes again');
  logger.error(
    { alarm: 'clock_off', ahead_seconds: Math.round(offsetMs / 1_000) },
    'clock differs from the trusted time or from all other nodes; expiry ignores it until most nodes agree, or on a single node for a minute',
  );
}

function logFutureTime(aheadMs: number, logger: Logger): void {
  if (aheadMs === 0) return logger.info('the time of the log agrees with the clock again');
  logger.error(
    { alarm: 'log_time_ahead', ahead_seconds: Math.round(aheadMs / 1_000) },
    'the log has stored a time that is ahead of the clock; timestamps continue from it, and leases and times to live keep their duration',
  );
}

function watchObserver({ metrics, tracing }: NodeContext): NodeOptions['watchObserver'] {
  return {
    clients: () => undefined,
    events: (type, count) => metrics.watchEventsSent(type, count),
    received: (source, count) => metrics.watchEventsReceived(source, count),
    dropped: (reason) => metrics.watchDropped(reason),
    backlog: () => undefined,
    emitLag: (seconds) => metrics.watchEmitted(seconds),
    delivered: tracing?.delivered.bind(tracing),
    resumed: () => metrics.watchResumed(),
  };
}

const LOG_HELD =
  'the log exceeds WAL_RETENTION_BYTES, or the disk is nearly full; the newest snapshot needs this log to roll forward, ' +
  'so it is kept until a newer snapshot completes, which needs free disk space';

function logHeldLog(isHeld: boolean, { metrics, logger }: NodeContext): void {
  metrics.logHeld(isHeld);
  if (isHeld) logger.error({ alarm: 'log_held' }, LOG_HELD);
  else logger.info('the log is within its size limit again');
}

function logHealth(group: number, health: Health, logger: Logger): void {
  if (health === 'ok') return logger.info({ group }, 'replica is healthy again');
  logger.warn({ group, health }, `replica is unhealthy: ${describeHealth(health)}`);
}

function logHungDisk(isHung: boolean, logger: Logger): void {
  if (!isHung) return logger.info('log disk is responding again');
  logger.error(
    { alarm: 'disk_hung' },
    'log disk is not responding; writes are waiting, and this node does not lead groups with other voters',
  );
}

/** Connects to NATS, which carries watch events between nodes. The start does not wait for the connection. */
async function openBus(
  { identity, ownSecret }: PeerNetwork,
  { config, metrics, logger }: NodeContext,
): Promise<WatchBus | undefined> {
  const { nats, nodeId } = config;
  if (nats === undefined) return undefined;
  // A single node has no shared secret. A random one keeps it from accepting events of others.
  const secret =
    clusterSecret(config) ??
    ownSecret ??
    (hasOtherNodes(identity) ? undefined : randomBytes(32).toString('hex'));
  if (secret === undefined) {
    logger.warn(`${config.clusterSecretAbsence}, so NATS_URL is ignored; watch events use the peer links`);
    return undefined;
  }
  const { clusterId } = identity;
  const onForged = (): void => metrics.natsForged();
  const { NatsBus } = await import('#nats');
  return NatsBus.open({ ...nats, name: `agentstate ${nodeId}`, clusterId, secret, onForged, logger });
}

/** The URLs of this node and of this shard for clients. The first is empty if the node advertises none. */
function urls(
  { config, lifecycle }: NodeContext,
  host: string,
): Pick<NodeOptions['address'], 'httpUrl' | 'directUrl'> {
  const { httpPort, directPort } = lifecycle;
  const scheme = config.tls ? 'https' : 'http';
  const httpUrl = config.advertiseUrl ?? `${scheme}://${isIPv6(host) ? `[${host}]` : host}:${httpPort}`;
  if (httpUrl === '' || directPort === undefined) return { httpUrl };
  return { httpUrl, directUrl: `${scheme}://${new URL(httpUrl).hostname}:${directPort}` };
}

/** The settings of namespaces without their own. */
function defaultSettings(config: ServerConfig): DefaultSettings {
  return {
    defaultReplicas: config.defaultReplicas,
    defaultQuota: config.defaultQuota,
    defaultAudit: config.auditDataAccess,
    historyRetentionMs: config.historyRetentionSeconds * 1_000,
    historyRetentionCommits: config.historyRetentionCommits,
    historyRetentionBytes: config.historyRetentionBytes,
  };
}

type Settings = Pick<
  NodeOptions,
  | 'tickMs'
  | 'raft'
  | 'replicaLimits'
  | 'watchLimits'
  | 'maxClockOffsetMs'
  | 'erasureRoundsPerDay'
  | 'erasureReaderWaitMs'
  | 'snapshotPolicy'
  | 'skippedEntries'
  | 'tuning'
>;

function engineSettings(config: ServerConfig, groups: number): Settings {
  const { uncommittedBytes, rowCacheBytes } = memoryBudget(config.memoryLimitBytes, groups);
  // A trimmed log keeps its newest segments. With a limit below their size, every tick would flush the states.
  const wantedLogBytes = Math.max(config.walRetentionBytes, 3 * config.walSegmentBytes);
  return {
    tickMs: config.raftHeartbeatMs,
    raft: {
      electionTimeoutTicks: Math.max(2, Math.round(config.raftElectionTimeoutMs / config.raftHeartbeatMs)),
      heartbeatTicks: 1,
      maxMessageBytes: 1_048_576,
      maxInflightMessages: 256,
      maxInflightBytes: 16_777_216,
      maxDirectBytes: 262_144,
      maxUncommittedBytes: uncommittedBytes,
      maxCommittedBytes: 262_144,
      preVote: true,
      checkQuorum: true,
    },
    replicaLimits: {
      maxPendingProposals: 50_000,
      maxPendingReads: 50_000,
      rowCacheBytes,
    },
    watchLimits: {
      maxWatchers: config.maxWatchers,
      maxWatchersPerOwner: config.maxWatchersPerToken,
      bufferEvents: config.watchBufferEvents,
      bufferBytes: config.watchBufferBytes,
      bookmarkMs: 5_000,
      keepAliveMs: 15_000,
      stallMs: 60_000,
    },
    snapshotPolicy: {
      intervalMs: config.snapshotIntervalSeconds * 1_000,
      keep: config.snapshotKeep,
      keepRequested: config.requestedSnapshotKeep,
      logBytes: config.walRetentionBytes,
    },
    tuning: { logBytes: Math.min(NODE_TUNING.logBytes, wantedLogBytes) },
    maxClockOffsetMs: config.maxClockOffsetMs,
    skippedEntries: config.raftSkipEntries,
    erasureRoundsPerDay: config.erasureRoundsPerDay,
    erasureReaderWaitMs: config.erasureReaderWaitSeconds * 1_000,
  };
}

function gauges(node: Node, { log, snapshots }: NodeData, bus: WatchBus | undefined): EngineGauges {
  const { activeSegments, bytes, pendingMs } = log.stats();
  const { clients, backlogEvents } = node.watchStats();
  const led = new Map(node.admin.ledGroups().map((group) => [group.group, group]));
  return {
    watchClients: clients,
    watchBacklogEvents: backlogEvents,
    natsConnected: bus?.state === 'connected',
    walActiveSegments: activeSegments,
    walBytes: bytes,
    walPendingSeconds: pendingMs / 1_000,
    clockAheadSeconds: node.engine.time.wallAheadMs() / 1_000,
    logTimeAheadSeconds: node.engine.time.logAheadMs() / 1_000,
    storageBytes: { wal: bytes, state: node.stateBytes(), snapshots: snapshots.bytes() },
    disk: node.diskStatus(),
    jobs: () => node.engine.jobs.report(),
    groups: node.replicas().map(({ group, term, role, leader, commit, applied, health = 'ok' }) => ({
      group,
      health,
      term,
      isLeader: role === 'leader',
      hasLeader: leader !== NO_MEMBER,
      commitIndex: commit,
      appliedIndex: applied,
      missingReplicas: led.get(group)?.missing,
      replicaLag: led.get(group)?.lag,
    })),
    damagedGroups: node.damage().map(({ group }) => group),
    peers: node.admin.peers(),
  };
}

/** Stops a node that was removed from its cluster; its data is no longer used. */
function stopRemovedNode({ config, lifecycle, logger, shards }: NodeContext): void {
  if (shards.own > 0) return void shards.call(0, 'report', shards.own, 'removed');
  logger.warn(
    'this node was removed from its cluster; shutting down. Its data folder may have the last copy of a group: keep it ' +
      'until agentstate cluster status shows a leader for every group. To rejoin as a new node, start with another folder',
  );
  if (config.exitsOnRemoval) process.kill(process.pid, 'SIGTERM');
  else lifecycle.removed();
}

function once(act: () => void): () => void {
  let isDone = false;
  return () => {
    if (isDone) return;
    isDone = true;
    act();
  };
}
