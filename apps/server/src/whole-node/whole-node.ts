import { setTimeout } from 'node:timers/promises';
import { Inject, Injectable } from '@nestjs/common';
import { AggregatorRegistry } from 'prom-client';
import { META_GROUP, StateError } from '#contracts';
import {
  type DumpStream,
  type Engine,
  isComplete,
  type JobReport,
  type LogSegment,
  type NodeManifest,
  type ReadinessCheck,
  type SnapshotPrefix,
  type SnapshotRecord,
} from '#replication';
import { SHARDS_FOLDER, joinRecords } from '#snapshots';
import { ServerMetrics } from '../metrics';
import { ENGINE } from '../replication';
import type { ShardMetric } from '../shards/shard-calls';
import { Shards } from '../shards/shards';
import { Resharding } from './resharding';

/** Like a {@link DumpStream}, for all shards. */
export interface NodeDump {
  next(maxBytes: number): Promise<readonly Uint8Array[]>;
  close(): void;
}

/** Limits the wait for a shard that is not writing the snapshot. */
const SNAPSHOT_TIMEOUT_MS = 300_000;
const LOOK_AGAIN_MS = 50;

/** Joins the shards of a node for operators: one readiness, one set of metrics, one list of snapshots, one dump. */
@Injectable()
export class WholeNode {
  private readonly dumps = new Map<number, DumpStream>();
  private lastDump = 0;

  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    private readonly shards: Shards,
    private readonly ownMetrics: ServerMetrics,
    resharding: Resharding,
  ) {
    shards.handle({
      readiness: () => [...engine.readiness(), ...resharding.checks],
      jobs: () => engine.jobs.report(),
      // Drops the functions, which can't be copied.
      metrics: async () =>
        (await ownMetrics.registry.getMetricsAsJSON()).map(({ name, help, type, values, aggregator }) => ({
          name,
          help,
          type,
          values,
          aggregator,
        })),
      isTaking: (snapshotId) => engine.snapshots.isTaking(snapshotId),
      manifest: () => engine.snapshots.manifest(),
      planTrim: (snapshotId, isForced) => engine.snapshots.planTrim(snapshotId, isForced),
      trim: (cuts) => engine.snapshots.trim(cuts),
      openDump: (ns) => this.openDump(ns),
      readDump: (dump, maxBytes) => this.readDump(dump, maxBytes),
      closeDump: (dump) => {
        this.dumps.get(dump)?.close();
        this.dumps.delete(dump);
      },
    });
  }

  /**
   * Waits for a response from every shard, and rejects without one. Clients and supervisors must treat a node with a
   * frozen shard as frozen, whichever shard receives their probe.
   */
  ping(): Promise<void> {
    return this.shards.call(0, 'pingAll');
  }

  /** A check fails if it fails in any shard. */
  async readiness(): Promise<readonly ReadinessCheck[]> {
    const silent = (shard: number): ReadinessCheck[] => [
      { name: `shard_${shard}`, ok: false, detail: 'no response' },
    ];
    const all = await this.shards.each((shard) =>
      this.shards.call(shard, 'readiness').catch(() => silent(shard)),
    );
    const byName = new Map<string, ReadinessCheck>();
    for (const check of all.flat()) if (!check.ok || !byName.has(check.name)) byName.set(check.name, check);
    return [...byName.values()];
  }

  /** Fails if a shard doesn't respond, so that an empty list proves that nothing fails. */
  async jobs(): Promise<readonly JobReport[]> {
    return (await this.shards.each((shard) => this.shards.call(shard, 'jobs'))).flat();
  }

  /** Fails if a shard doesn't respond: without it, counters would seem to have been reset. */
  async metrics(): Promise<string> {
    if (!this.shards.areSeveral) return this.ownMetrics.render();
    const all = await this.shards.each((shard) => this.shards.call(shard, 'metrics'));
    const joinable = all.map((metrics) =>
      metrics.map((metric) => ({ ...metric, aggregator: aggregatorOf(metric) })),
    );
    return AggregatorRegistry.aggregate(joinable).metrics();
  }

  /** Resolves once every shard has stored its parts. */
  async takeSnapshot(kind: SnapshotPrefix, needsDigests: boolean): Promise<SnapshotRecord> {
    const record = await this.engine.snapshots.take(kind, needsDigests);
    await this.shards.each(async (shard) => {
      let deadlineMs = performance.now() + SNAPSHOT_TIMEOUT_MS;
      while (shard !== this.shards.own && !(await this.hasSnapshot(shard, record.snapshotId))) {
        if (await this.shards.call(shard, 'isTaking', record.snapshotId))
          deadlineMs = performance.now() + SNAPSHOT_TIMEOUT_MS;
        if (performance.now() > deadlineMs)
          throw new StateError(
            'timeout',
            `Shard ${shard} has not completed the snapshot. Check the node's log.`,
          );
        await setTimeout(LOOK_AGAIN_MS);
      }
    });
    // Other nodes may have the part of a group that another shard of this one lacks.
    const own = (await this.manifest()).snapshots.find((one) => one.snapshotId === record.snapshotId);
    return own === undefined || isComplete(own) ? record : own;
  }

  async manifest(): Promise<NodeManifest> {
    const all = await this.shards.each(async (shard) => {
      const manifest = await this.shards.call(shard, 'manifest');
      const groups = manifest.groups.filter(({ group }) => shard === 0 || group !== META_GROUP);
      return { ...manifest, groups, segments: inShard(shard, manifest.segments) };
    });
    const total = (kind: keyof NodeManifest['bytes']): number =>
      all.reduce((sum, { bytes }) => sum + bytes[kind], 0);
    return {
      clusterId: all[0]?.clusterId ?? '',
      segments: all.flatMap(({ segments }) => segments),
      closedGroups: all.flatMap(({ closedGroups }) => closedGroups),
      groups: all.flatMap(({ groups }) => groups),
      snapshots: joinRecords(all.map(({ snapshots }) => snapshots)),
      bytes: { wal: total('wal'), state: total('state'), snapshots: total('snapshots') },
    };
  }

  /** The shards are members of the cluster, so the engine reaches all of them. */
  deleteSnapshot(snapshotId: string, isConfirmed: boolean): Promise<readonly string[]> {
    return this.engine.snapshots.delete(snapshotId, isConfirmed);
  }

  /** No shard trims its log unless all can. */
  async trim(snapshotId: string, isForced: boolean): Promise<readonly LogSegment[]> {
    const plans = await this.shards.each(async (shard) => {
      // A shard may be younger than the snapshot.
      if (shard > 0 && !(await this.hasSnapshot(shard, snapshotId))) return [];
      return [{ shard, cuts: await this.shards.call(shard, 'planTrim', snapshotId, isForced) }];
    });
    const trimmed = await Promise.all(
      plans
        .flat()
        .map(async ({ shard, cuts }) => inShard(shard, await this.shards.call(shard, 'trim', cuts))),
    );
    return trimmed.flat();
  }

  /** Rejects like the engine's `dump`. */
  async dump(ns: string | undefined): Promise<NodeDump> {
    const { shards } = this;
    await this.refuseDuplicates();
    const open: { readonly shard: number; readonly dump: number }[] = [];
    const close = (count = open.length): void => {
      for (const { shard, dump } of open.splice(0, count))
        shards.call(shard, 'closeDump', dump).catch(() => undefined);
    };
    try {
      for (const shard of await shards.call(0, 'running')) {
        const dump = await shards.call(shard, 'openDump', ns);
        if (dump !== undefined) open.push({ shard, dump });
      }
    } catch (error) {
      close();
      throw error;
    }
    if (open.length === 0)
      throw new StateError('not_ready', 'This node does not hold the namespace; use one that does.', {
        retry_after: 1,
      });
    const next = async (maxBytes: number): Promise<readonly Uint8Array[]> => {
      for (let [first] = open; first !== undefined; [first] = open) {
        const objects = await shards.call(first.shard, 'readDump', first.dump, maxBytes);
        if (objects.length > 0) return objects;
        close(1);
      }
      return [];
    };
    return { next, close };
  }

  private async refuseDuplicates(): Promise<void> {
    const groups = this.shards.areSeveral ? (await this.manifest()).groups : [];
    if (new Set(groups.map(({ group }) => group)).size === groups.length) return;
    throw new StateError('not_ready', 'Groups are moving between shards; try again when the node is ready.', {
      retry_after: 1,
    });
  }

  private async openDump(ns: string | undefined): Promise<number | undefined> {
    const stream = await this.engine.snapshots.dump(ns);
    if (stream === undefined) return undefined;
    this.dumps.set(++this.lastDump, stream);
    return this.lastDump;
  }

  private readDump(dump: number, maxBytes: number): readonly Uint8Array[] {
    const stream = this.dumps.get(dump);
    // No objects would mean that the dump is complete.
    if (stream === undefined) throw new StateError('not_ready', 'The shard has closed the dump.');
    return stream.next(maxBytes);
  }

  private async hasSnapshot(shard: number, snapshotId: string): Promise<boolean> {
    const { snapshots } = await this.shards.call(shard, 'manifest');
    return snapshots.some((one) => one.snapshotId === snapshotId);
  }
}

function inShard(shard: number, segments: readonly LogSegment[]): readonly LogSegment[] {
  if (shard === 0) return segments;
  return segments.map((segment) => ({ ...segment, name: `${SHARDS_FOLDER}/${shard}/wal/${segment.name}` }));
}

/** Counters, histograms and amounts add up. Of other gauges, the node reports the value that an alert looks for. */
function aggregatorOf({ name, type, aggregator }: ShardMetric): ShardMetric['aggregator'] {
  if (aggregator === 'omit') return 'first';
  if (String(type) !== 'gauge' || aggregator !== 'sum') return aggregator;
  if (/_connected$|_has_leader$|^tls_/.test(name)) return 'min';
  if (name === 'clock_offset_seconds') return 'first';
  return /^raft_|_seconds$|_held$/.test(name) ? 'max' : 'sum';
}
