import {
  FIRST_HISTORY,
  checkpointKey,
  compareHistories,
  historyAfter,
  listCheckpoints,
  markHistory,
  markedHistories,
  newestMark,
  rootOf,
  type HistoryName,
} from '#backup';
import { META_GROUP, type GroupId } from '#contracts';
import { shardName, type ClusterView } from '#replication';
import { Claims } from './claims';
import { Queue } from './queue';
import { RivalWatch } from './rival-watch';
import { shareOf } from './shares';
import { Uploader, type UploaderOptions } from './uploader';

export type HistoryGateOptions = Omit<UploaderOptions, 'history' | 'sinceMs' | 'suspects'>;

/** The other writers that a node waits for: those of an earlier history, of its own checkpoint, and of a diverged group. */
type Rival = 'earlier' | 'claim' | 'diverged';

/** The node doesn't upload yet, although the target works. */
export class UploadsHeld extends Error {}

const ANOTHER_WRITER = 'another copy of this cluster uploads to the same backup';

/**
 * Decides to which history this node may write, and is the only way to an {@link Uploader}. Before each round, and before the
 * log is trimmed:
 *
 * 1. The meta group names the history of the region. If an earlier history still grows, this cluster is the copy that diverged.
 * 2. The node looks for its claim. Without it, the target is new to this process, or was emptied, and is read again.
 * 3. Each group proves that its log continues the objects that this process has not uploaded. So does the meta group, on every
 *    node: it differs if the whole cluster was put back, even while the groups with the undone writes are down.
 * 4. If one doesn't, the cluster begins a new history. Otherwise the node stores its claim, and may write.
 *
 * Wherever another writer has been at work, the node first waits until that is silent. If it keeps uploading, this process
 * stops for good: resuming later would make a forgotten copy the last uploader, exactly when the original is lost.
 */
export class HistoryGate {
  private readonly queue = new Queue();
  /** By the rival and the root of the own history. */
  private readonly watches = new Map<string, RivalWatch>();
  /** Monotonic, because the trusted clock is only set once the node has reached its peers. */
  private readonly startedMs = performance.now();
  private claims: Claims | undefined;
  private uploader: Uploader | undefined;
  /** The root of the history in which the last check has found the claim of this process. */
  private claimed: string | undefined;
  /** The group that has left the history with this root. */
  private diverged: { readonly root: string; readonly group: GroupId } | undefined;
  private hasReadHistory = false;
  private isStopped = false;

  constructor(private readonly options: HistoryGateOptions) {}

  /** The uploader that may write; `undefined` while the node waits for another writer, or has stopped. */
  get current(): Uploader | undefined {
    return this.uploader?.isOpen === true ? this.uploader : undefined;
  }

  /** Returns the history that the cluster has recorded, for reading. */
  historyOf({ clusterId }: ClusterView): HistoryName {
    return { clusterId, history: this.options.engine.backupHistories.current?.history ?? FIRST_HISTORY };
  }

  /** Resolves with the uploader once these groups have been checked. Rejects if the node must not write now. */
  enter(view: ClusterView, groups: readonly GroupId[]): Promise<Uploader> {
    return this.queue.run(async () => {
      if (this.isStopped) throw new Error(`${ANOTHER_WRITER}; this node has stopped its uploads`);
      // After a start, the replica of the meta group may be behind. Without its quorum, the other groups continue.
      if (!this.hasReadHistory)
        await this.options.engine.backupHistories.refreshed().catch(this.options.failed);
      this.hasReadHistory = true;
      return this.admit(view, groups);
    });
  }

  private async admit(view: ClusterView, groups: readonly GroupId[]): Promise<Uploader> {
    const { target, engine, config, signal, failed } = this.options;
    signal.throwIfAborted();
    const name = this.historyOf(view);
    const root = rootOf(name);
    const marked = await this.yieldToEarlier(name);
    if (this.diverged?.root === root) {
      await this.beginHistory(view, name, this.diverged.group);
      return this.admit(view, groups);
    }

    const { own } = shareOf(view, config);
    // A node that only adds missing entries for a peer has no checkpoint that a copy of it could replace.
    const claims = own.length > 0 ? this.claimsOf(view) : undefined;
    const { standing = 'held', others = [] } = (await claims?.standingIn(root)) ?? {};
    if (standing === 'missing' && this.claimed === root) this.reportEmptied();
    if (standing !== 'held') this.claimed = undefined;
    if (standing === 'contested') this.expectSilence('claim', root, await this.ownCheckpointMs(root));

    const known = standing === 'held' && this.current?.root === root ? this.current : undefined;
    const uploader = known ?? this.replaceUploader(name, standing === 'contested' ? own : []);
    const group = await uploader.confirm(known ? groups : [...new Set([META_GROUP, ...own, ...groups])]);
    if (group !== undefined) {
      this.close();
      this.diverged = { root, group };
      return this.admit(view, groups);
    }
    if (!marked.includes(name.history)) await markHistory(target, name);
    if (known) return known;

    if (standing !== 'held') await claims?.take(root, others);
    this.claimed = claims && root;
    this.watches.delete(`claim ${root}`);
    uploader.isOpen = true;
    if (claims === undefined || standing === 'held') return uploader;
    // Without a quorum of the meta group, the other groups continue.
    await engine.backupHistories.witness(claims.own.processId).catch(failed);
    if (others.length === 0) await uploader.progress.createIfAbsent();
    return uploader;
  }

  /** Resolves with the histories that have a marker, or need none. */
  private async yieldToEarlier(name: HistoryName): Promise<readonly string[]> {
    const { target, engine } = this.options;
    const divergedGroup = engine.backupHistories.current?.divergedGroup;
    if (divergedGroup === undefined) return [FIRST_HISTORY];
    const marked = await markedHistories(target, name.clusterId);
    const earlier = marked.filter((other) => compareHistories(other, name.history) < 0);
    const uploadMs = await this.newestMarkMs(name.clusterId, earlier, [META_GROUP, divergedGroup]);
    this.expectSilence('earlier', rootOf(name), uploadMs);
    return marked;
  }

  private async beginHistory(
    view: ClusterView,
    { clusterId, history: previous }: HistoryName,
    group: GroupId,
  ): Promise<void> {
    const { target, engine, logger } = this.options;
    const histories = [...new Set([previous, ...(await markedHistories(target, clusterId))])];
    // The peers of this node may still upload other groups.
    this.expectSilence(
      'diverged',
      rootOf({ clusterId, history: previous }),
      await this.newestMarkMs(clusterId, histories, [group]),
    );
    await engine.backupHistories.refreshed();
    // A peer has been faster.
    if (this.historyOf(view).history !== previous) return;
    const history = historyAfter(histories);
    const sinceMs = Math.floor(engine.time.nowMs() - (performance.now() - this.startedMs));
    await engine.backupHistories.begin({ history, sinceMs, divergedGroup: group });
    logger.error(
      { alarm: 'backup_diverged', group, history, previous },
      'the log does not continue the backup, for example because a data folder was put back from a copy; beginning a new history. The previous one stays restorable',
    );
  }

  /** Throws unless the writer with this last upload is silent. */
  private expectSilence(rival: Rival, root: string, uploadMs: number): void {
    const { config, engine, logger } = this.options;
    const watch =
      this.watches.get(`${rival} ${root}`) ??
      new RivalWatch({
        intervalMs: config.backupIntervalSeconds * 1_000,
        nowMs: () => engine.time.nowMs(),
        monotonicMs: () => performance.now(),
      });
    this.watches.set(`${rival} ${root}`, watch);
    const activity = watch.observe(uploadMs);
    if (activity === 'silent') return;
    this.close();
    if (activity === 'unclear')
      throw new UploadsHeld(`waiting for two intervals, to see whether ${ANOTHER_WRITER}`);
    this.isStopped = true;
    logger.error(
      { alarm: 'backup_conflict' },
      `${ANOTHER_WRITER}; this node stops its uploads. Stop one of the two or give it another target, and then restart this node`,
    );
    throw new Error(ANOTHER_WRITER);
  }

  private async newestMarkMs(
    clusterId: string,
    histories: readonly string[],
    groups: readonly GroupId[],
  ): Promise<number> {
    let newestMs = 0;
    for (const history of histories) {
      const checkpoints = await listCheckpoints(this.options.target, rootOf({ clusterId, history }));
      const marks = [...checkpoints.values()].flatMap((checkpoint) => checkpoint.groups);
      for (const group of groups) newestMs = Math.max(newestMs, newestMark(marks, group)?.timeMs ?? 0);
    }
    return newestMs;
  }

  private async ownCheckpointMs(root: string): Promise<number> {
    const checkpoints = await listCheckpoints(this.options.target, root);
    return checkpoints.get(checkpointKey(root, this.node))?.writtenMs ?? 0;
  }

  private replaceUploader(history: HistoryName, suspects: readonly GroupId[]): Uploader {
    const { engine } = this.options;
    this.close();
    const sinceMs = engine.backupHistories.current?.sinceMs ?? engine.time.nowMs();
    return (this.uploader = new Uploader({ ...this.options, history, sinceMs, suspects }));
  }

  /** Work in progress, such as the upload of a base, fails at its next write. */
  private close(): void {
    if (this.uploader) this.uploader.isOpen = false;
    this.uploader = undefined;
  }

  private claimsOf({ member }: ClusterView): Claims {
    const { target, config } = this.options;
    return (this.claims ??= new Claims({ target, dataDir: config.dataDir, node: this.node, member }));
  }

  private get node(): string {
    return shardName(this.options.config.nodeId, this.options.shard);
  }

  private reportEmptied(): void {
    this.options.logger.error(
      { alarm: 'backup_objects_lost' },
      'the backup target was emptied or replaced; uploading a new backup. Check that its volume is mounted',
    );
  }
}
