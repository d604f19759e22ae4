import { type Registry, Counter, Gauge, Histogram } from 'prom-client';
import type { DiskStatus, JobReport, QuotaReport, RunMetrics, WaitObserver } from '#replication';
import { FAULT_REASONS } from '#transport';
import { registerDiskMetrics } from './disk-metrics';
import { registerQuotaMetrics } from './quota-metrics';
import { registerAgentMetrics, registerRunMetrics, registerTriggerMetrics } from './run-metrics';
import { FastHistogram, type Observations } from './fast-histogram';
import { waitMetrics } from './wait-metrics';

/**
 * Receives events of the engine as plain calls, which keeps the engine independent of Prometheus. Durations are in
 * seconds.
 */
export interface EngineObserver {
  readonly waits: WaitObserver;
  walSynced(seconds: number, batchBytes: number): void;
  watchEventsSent(type: string, count: number): void;
  /** Events of watched namespaces received by this node, by source. */
  watchEventsReceived(source: string, count: number): void;
  /** A NATS message was dropped because its MAC is missing or wrong. */
  natsForged(): void;
  watchDropped(reason: string): void;
  watchResumed(): void;
  watchEmitted(lagSeconds: number): void;
  raftLeaderChanged(group: number): void;
  raftProposalFailed(reason: string): void;
  /** A peer responded to a ping; `peer` is the name of its node. */
  peerAnswered(peer: string, seconds: number): void;
  /** A handshake with a peer failed; `reason` is one of a fixed set of the transport. */
  peerRefused(reason: string): void;
  /** A link to a peer was closed because of invalid data; `reason` is one of a fixed set of the transport. */
  peerFaulted(reason: string): void;
  /** Expiry of the certificate in use, in seconds since 1970. */
  certificateLoaded(use: 'clients' | 'peers', notAfterSeconds: number): void;
  snapshotTaken(result: 'ok' | 'failed', seconds: number): void;
  /** Whether the newest snapshot keeps more of the log than its limit allows. */
  logHeld(isHeld: boolean): void;
  /** Two replicas had different states at the same log index. */
  statesDiffered(): void;
  corruptionFound(): void;
  /** Sets the source of the gauges; scrapes omit them until then. */
  readGauges(gauges: () => EngineGauges): void;
  readQuotas(report: () => readonly QuotaReport[]): void;
  readRuns(runs: RunMetrics): void;
  readTriggers(throttled: () => ReadonlyMap<string, number>): void;
}

/** One group's replica on this node. */
export interface GroupGauges {
  readonly group: number;
  readonly term: number;
  readonly isLeader: boolean;
  /** Whether this node knows the group's leader. */
  readonly hasLeader: boolean;
  /** `ok`, or the cause for which the replica is unhealthy. */
  readonly health: string;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  /** Number of live voters that the group lacks; only set on its leader. */
  readonly missingReplicas: number | undefined;
  /** Number of log entries that the group's slowest live replica lacks; only set on its leader. */
  readonly replicaLag: number | undefined;
}

/** Values read from the engine on each scrape. */
export interface EngineGauges {
  readonly watchClients: number;
  readonly watchBacklogEvents: number;
  /** Whether NATS is connected; always `false` without `NATS_URL`. */
  readonly natsConnected: boolean;
  readonly walActiveSegments: number;
  readonly walBytes: number;
  readonly walPendingSeconds: number;
  readonly storageBytes: Readonly<Record<string, number>>;
  readonly disk: DiskStatus;
  readonly jobs: () => readonly JobReport[];
  /** Offset of this node's clock from the trusted time or from the other nodes. */
  readonly clockAheadSeconds: number;
  readonly logTimeAheadSeconds: number;
  readonly groups: readonly GroupGauges[];
  readonly damagedGroups: readonly number[];
  /** The other nodes of the cluster, by name. */
  readonly peers: readonly { readonly name: string; readonly isConnected: boolean }[];
}

const SYNC_BUCKETS_SECONDS = [0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.5, 1];
const ROUND_TRIP_BUCKETS_SECONDS = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5];
const SNAPSHOT_BUCKETS_SECONDS = [0.1, 0.5, 1, 5, 10, 30, 60, 300];
const BATCH_BUCKETS_BYTES = [256, 1_024, 4_096, 16_384, 65_536, 262_144, 1_048_576, 4_194_304];

/** Metrics of the log, the groups and the watchers. */
export class EngineMetrics implements EngineObserver {
  readonly waits: WaitObserver;
  private readonly metrics: Metrics;
  private gauges: (() => EngineGauges) | undefined;

  constructor(private readonly registry: Registry) {
    this.metrics = createMetrics(registry);
    this.waits = waitMetrics(registry);
    this.registerGauges(registry);
    registerDiskMetrics(registry, () => this.gauges?.().disk);
    this.initializeSeries();
  }

  /** Creates series at zero, because alerts cannot detect the first increase of a missing series. */
  private initializeSeries(): void {
    const { watchEvents, watchSourceEvents, watchDrops, proposalsFailed, linkFaults, snapshots } =
      this.metrics;
    for (const type of ['PUT', 'DELETE', 'BOOKMARK', 'OVERFLOW', 'END']) watchEvents.inc({ type }, 0);
    for (const source of ['local', 'nats', 'peer', 'log']) watchSourceEvents.inc({ source }, 0);
    for (const reason of ['overflow', 'stalled', 'compacted', 'interrupted']) watchDrops.inc({ reason }, 0);
    for (const reason of ['no_leader', 'overloaded', 'timeout']) proposalsFailed.inc({ reason }, 0);
    for (const reason of FAULT_REASONS) linkFaults.inc({ reason }, 0);
    for (const result of ['ok', 'failed']) snapshots.inc({ result }, 0);
  }

  readGauges(gauges: () => EngineGauges): void {
    this.gauges = gauges;
  }

  readQuotas(report: () => readonly QuotaReport[]): void {
    registerQuotaMetrics(this.registry, () => (this.gauges ? report() : []));
  }

  readRuns(runs: RunMetrics): void {
    registerRunMetrics(this.registry, () => runs.report());
    runs.onTiming(registerAgentMetrics(this.registry));
  }

  readTriggers(throttled: () => ReadonlyMap<string, number>): void {
    registerTriggerMetrics(this.registry, throttled);
  }

  /** Stops reading the engine, whose files are about to be closed. Counters and histograms stay available. */
  stopReading(): void {
    this.gauges = undefined;
  }

  walSynced(seconds: number, batchBytes: number): void {
    this.metrics.fsyncSeconds.observe(seconds);
    this.metrics.batchBytes.observe(batchBytes);
  }

  watchEventsSent(type: string, count: number): void {
    this.metrics.watchEvents.inc({ type }, count);
  }

  watchEventsReceived(source: string, count: number): void {
    this.metrics.watchSourceEvents.inc({ source }, count);
  }

  natsForged(): void {
    this.metrics.natsForgeries.inc();
  }

  watchDropped(reason: string): void {
    this.metrics.watchDrops.inc({ reason });
  }

  watchResumed(): void {
    this.metrics.watchResumes.inc();
  }

  watchEmitted(lagSeconds: number): void {
    this.metrics.emitLagSeconds.observe(Math.max(0, lagSeconds));
  }

  raftLeaderChanged(group: number): void {
    this.metrics.leaderChanges.inc({ group: String(group) });
  }

  raftProposalFailed(reason: string): void {
    this.metrics.proposalsFailed.inc({ reason });
  }

  peerAnswered(peer: string, seconds: number): void {
    this.metrics.peerSeconds.observe({ peer }, seconds);
  }

  peerRefused(reason: string): void {
    this.metrics.handshakesRefused.inc({ reason });
  }

  peerFaulted(reason: string): void {
    this.metrics.linkFaults.inc({ reason });
  }

  certificateLoaded(use: 'clients' | 'peers', notAfterSeconds: number): void {
    this.metrics.certificateEnds.set({ use }, notAfterSeconds);
  }

  snapshotTaken(result: 'ok' | 'failed', seconds: number): void {
    this.metrics.snapshots.inc({ result });
    this.metrics.snapshotSeconds.observe(seconds);
  }

  logHeld(isHeld: boolean): void {
    this.metrics.snapshotLogHeld.set(Number(isHeld));
  }

  statesDiffered(): void {
    this.metrics.snapshotMismatches.inc();
  }

  corruptionFound(): void {
    this.metrics.corruptions.inc();
  }

  private registerGauges(registry: Registry): void {
    const plain = (name: string, help: string, value: (gauges: EngineGauges) => number): void => {
      const read = (): EngineGauges | undefined => this.gauges?.();
      new Gauge({
        name,
        help,
        registers: [registry],
        collect(): void {
          const gauges = read();
          if (gauges) this.set(value(gauges));
        },
      });
    };
    plain('watch_clients_total', 'Watchers connected now', (gauges) => gauges.watchClients);
    plain('watch_backlog_events', 'Events queued for slow watchers', (gauges) => gauges.watchBacklogEvents);
    plain('nats_connected', 'Whether NATS is connected', (gauges) => Number(gauges.natsConnected));
    plain(
      'clock_offset_seconds',
      "Offset of this node's clock from the trusted time or from the other nodes",
      (gauges) => gauges.clockAheadSeconds,
    );
    plain(
      'log_time_ahead_seconds',
      'Time by which the log is ahead of the trusted time',
      (gauges) => gauges.logTimeAheadSeconds,
    );
    plain('wal_active_segments', 'Number of log segments', (gauges) => gauges.walActiveSegments);
    plain('wal_bytes', 'Size of the log in bytes', (gauges) => gauges.walBytes);
    plain(
      'wal_pending_seconds',
      'Age of the oldest log write that the disk has not synced yet',
      (gauges) => gauges.walPendingSeconds,
    );
    this.labelled(registry, 'storage_bytes_total', 'Bytes on disk', 'kind', (gauges) =>
      Object.entries(gauges.storageBytes),
    );
    this.labelled(
      registry,
      'background_jobs',
      'Background work that is running, waiting or failing, by the name of its job',
      ['name', 'state'],
      (gauges) => gauges.jobs().map(({ name, state }) => [[name, state], 1]),
    );
    this.registerClusterGauges(registry);
  }

  private registerClusterGauges(registry: Registry): void {
    const perGroup = (name: string, help: string, value: (group: GroupGauges) => number | undefined): void =>
      this.labelled(registry, name, help, 'group', (gauges) =>
        gauges.groups.flatMap((group) => {
          const shown = value(group);
          return shown === undefined ? [] : [[String(group.group), shown] as const];
        }),
      );
    perGroup('raft_term', 'Term of the group', (group) => group.term);
    perGroup('raft_is_leader', 'Whether this node leads the group', (group) => Number(group.isLeader));
    perGroup('raft_has_leader', 'Whether this node knows a leader of the group', (group) =>
      Number(group.hasLeader),
    );
    perGroup('raft_commit_index', 'Commit index of the group', (group) => group.commitIndex);
    perGroup('raft_applied_index', 'Applied index of the group', (group) => group.appliedIndex);
    perGroup(
      'raft_replica_lag_entries',
      'Log entries that the slowest live replica of a group led by this node lacks',
      (group) => group.replicaLag,
    );
    perGroup(
      'placement_missing_replicas',
      'Missing live voters of each group led by this node',
      (group) => group.missingReplicas,
    );
    this.labelled(
      registry,
      'raft_replica_unhealthy',
      '1 for each unhealthy replica on this node, with its cause',
      ['group', 'cause'],
      (gauges) =>
        gauges.groups.flatMap(({ group, health }) => (health === 'ok' ? [] : [[[String(group), health], 1]])),
    );
    this.labelled(
      registry,
      'storage_group_damaged',
      '1 for each group that is damaged on this node',
      'group',
      (gauges) => gauges.damagedGroups.map((group) => [String(group), 1]),
    );
    this.labelled(
      registry,
      'peer_connected',
      'Whether this node is connected to each other node of the cluster',
      'peer',
      (gauges) => gauges.peers.map(({ name, isConnected }) => [name, Number(isConnected)]),
    );
  }

  /** Values with the same labels add up. */
  private labelled(
    registry: Registry,
    name: string,
    help: string,
    labels: string | string[],
    values: (gauges: EngineGauges) => readonly (readonly [string | string[], number])[],
  ): void {
    const read = (): EngineGauges | undefined => this.gauges?.();
    new Gauge({
      name,
      help,
      labelNames: [labels].flat(),
      registers: [registry],
      collect(): void {
        this.reset();
        const gauges = read();
        for (const [labelValues, value] of gauges ? values(gauges) : [])
          this.labels(...[labelValues].flat()).inc(value);
      },
    });
  }
}

type Metrics = ReturnType<typeof createMetrics>;

function createMetrics(registry: Registry) {
  const registers = [registry];
  const counter = (name: string, help: string, ...labelNames: string[]): Counter =>
    new Counter({ name, help, labelNames, registers });
  const gauge = (name: string, help: string, ...labelNames: string[]): Gauge =>
    new Gauge({ name, help, labelNames, registers });
  const histogram = (name: string, help: string, buckets: number[], ...labelNames: string[]): Histogram =>
    new Histogram({ name, help, buckets, labelNames, registers });
  const frequent = (name: string, help: string, bounds: number[]): Observations =>
    new FastHistogram({ name, help, bounds, registry }).with({});
  return {
    fsyncSeconds: frequent(
      'wal_fsync_seconds',
      'Time to sync one batch of log records to disk',
      SYNC_BUCKETS_SECONDS,
    ),
    batchBytes: frequent('wal_batch_bytes', 'Size of one batch of log records', BATCH_BUCKETS_BYTES),
    watchEvents: counter('watch_events_total', 'Events sent to watchers', 'type'),
    watchSourceEvents: counter(
      'watch_source_events_total',
      'Events of watched namespaces by source: local (applied here), nats, peer or log',
      'source',
    ),
    natsForgeries: counter(
      'nats_messages_forged_total',
      'NATS messages dropped because their MAC is missing or wrong',
    ),
    watchDrops: counter('watch_drops_total', 'Watch streams ended by the server', 'reason'),
    watchResumes: counter('watch_resumes_total', 'Watch streams that resumed from a past commit position'),
    emitLagSeconds: new Histogram({
      name: 'watch_emit_lag_seconds',
      help: 'Time from the proposal of a change to its delivery to a watcher',
      registers,
    }),
    leaderChanges: counter('raft_leader_changes_total', 'Leader changes observed by this node', 'group'),
    proposalsFailed: counter('raft_proposals_failed_total', 'Proposals that did not commit', 'reason'),
    peerSeconds: histogram(
      'raft_peer_rtt_seconds',
      'Round trip of a ping to a peer, queueing included',
      ROUND_TRIP_BUCKETS_SECONDS,
      'peer',
    ),
    handshakesRefused: counter(
      'peer_handshakes_refused_total',
      'Failed handshakes with peers, rejected by either side',
      'reason',
    ),
    linkFaults: counter('peer_link_faults_total', 'Links to peers closed because of invalid data', 'reason'),
    certificateEnds: gauge(
      'tls_certificate_not_after_seconds',
      'Expiry of the certificate in use, in seconds since 1970',
      'use',
    ),
    snapshots: counter('snapshot_total', 'Snapshots taken', 'result'),
    snapshotSeconds: histogram(
      'snapshot_duration_seconds',
      'Time to take a snapshot',
      SNAPSHOT_BUCKETS_SECONDS,
    ),
    snapshotMismatches: counter(
      'snapshot_mismatch_total',
      'Replicas whose state differed from this node when snapshots were compared; must stay 0',
    ),
    corruptions: counter('storage_corruptions_total', 'Corrupt states and files that this node has found'),
    snapshotLogHeld: gauge(
      'snapshot_log_held',
      '1 while the newest snapshot keeps more of the log than its limit or the disk allows; should be 0',
    ),
  };
}
