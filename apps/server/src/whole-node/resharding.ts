import { setTimeout } from 'node:timers/promises';
import { Inject, Injectable, type OnApplicationBootstrap } from '@nestjs/common';
import { type GroupId, META_GROUP } from '#contracts';
import {
  describeShortage,
  nodeOf,
  SCALING_LEVEL,
  shardFor,
  type Engine,
  type ReadinessCheck,
} from '#replication';
import { SERVER_CONFIG, type ServerConfig } from '../config';
import { LOGGER, type Logger } from '../logging';
import { Lifecycle } from '../process/lifecycle';
import { ENGINE } from '../replication';
import { Shards } from '../shards/shards';

const LOOK_AGAIN_MS = 100;

/**
 * Keeps a node unready after its start until all shards run and each group is in the right one. The cluster moves the
 * replicas, as it does between nodes. Runs in the first shard.
 */
@Injectable()
export class Resharding implements OnApplicationBootstrap {
  checks: readonly ReadinessCheck[] = [];
  private hasMovedGroups = false;

  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    @Inject(SERVER_CONFIG) private readonly config: ServerConfig,
    @Inject(LOGGER) private readonly logger: Logger,
    private readonly shards: Shards,
    private readonly lifecycle: Lifecycle,
  ) {}

  get isRunning(): boolean {
    return this.checks.some(({ ok }) => !ok);
  }

  async onApplicationBootstrap(): Promise<void> {
    if (!this.shards.areSeveral || this.shards.own > 0) return;
    this.show(false, 'starting');
    this.lifecycle.startingOn = 'starting the shards';
    while (this.shards.areStarting) await setTimeout(LOOK_AGAIN_MS);
    this.follow().catch((error: unknown) => {
      this.logger.error({ err: error }, 'the snapshot after the change of SHARDS failed; take one by hand');
    });
  }

  private async follow(): Promise<void> {
    while (!(await this.isDone().catch(() => false))) {
      await setTimeout(LOOK_AGAIN_MS);
      if (this.lifecycle.isDraining) return;
    }
    const { snapshots } = this.engine;
    try {
      // The log of a moved group starts with its copy, so older snapshots and backups can't be rolled forward past it.
      if (this.hasMovedGroups && (await snapshots.manifest()).snapshots.length > 0)
        await snapshots.take('base');
    } finally {
      this.show(true, `${this.config.shards} running`);
    }
  }

  private async isDone(): Promise<boolean> {
    const { shards, config } = this;
    const misplaced = await shards.each(async (shard) => {
      const { groups, closedGroups } = await shards.call(shard, 'manifest');
      const mustMove = (group: GroupId): boolean =>
        group !== META_GROUP && shardFor(group, config.shards) !== shard;
      return {
        open: groups.map(({ group }) => group).filter(mustMove),
        closed: closedGroups.filter(mustMove),
      };
    });
    const closed = misplaced.flatMap((one) => one.closed).length;
    const left = closed + misplaced.flatMap((one) => one.open).length;
    this.hasMovedGroups ||= left > 0;
    if (left === 0 && misplaced.length === config.shards) return true;
    const shortage = left > 0 ? await this.shortage() : undefined;
    // The groups are still served by their old shards, and the wait may be long.
    if (shortage !== undefined) this.show(true, shortage);
    // A damaged group has a check of its own.
    else if (closed > 0 && closed === left) this.show(true, 'waiting for a repair');
    // An unready node would block a rolling upgrade.
    else if (misplaced.length === 1 && (await this.isUpgrading()))
      this.show(true, 'waiting until all nodes are upgraded');
    else this.show(false, `${misplaced.length} of ${config.shards} running; groups to move: ${left}`);
    return false;
  }

  private async shortage(): Promise<string | undefined> {
    const node = this.config.nodeId;
    const { nodes } = await this.engine.cluster.view();
    const waits = nodes.flatMap(({ name, disk }) => (nodeOf(name) === node ? (disk?.waits ?? []) : []));
    const wait = waits.find(({ work }) => work === 'shards');
    return wait && describeShortage({ node, ...wait });
  }

  private async isUpgrading(): Promise<boolean> {
    const { nodes, member: self } = await this.engine.cluster.view();
    const others = nodes.filter(({ state, member }) => state !== 'removed' && member !== self);
    // A node that has just joined has the addresses of the others before their levels.
    const hasDocuments = nodes.some(({ member }) => member === self);
    return hasDocuments && others.some(({ commandLevel = 1 }) => commandLevel < SCALING_LEVEL);
  }

  private show(ok: boolean, detail: string): void {
    // The missing bytes of a wait change all the time.
    const staysReady = ok && this.checks[0]?.ok === true;
    if (detail !== this.checks[0]?.detail && !staysReady) this.logger.info(`shards: ${detail}`);
    this.checks = [{ name: 'shards', ok, detail }];
  }
}
