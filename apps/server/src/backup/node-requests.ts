import { setTimeout } from 'node:timers/promises';
import { lastIndexOf, listGroup, rootOf } from '#backup';
import { META_GROUP, type GroupId, type LogIndex } from '#contracts';
import type { BackupPort } from '#replication';
import type { HistoryGate } from './history-gate';
import { isRemoved } from './namespace-removal';
import { dutyToSave, groupsIn, shareOf } from './shares';
import type { BackupContext } from './uploader';

/** A target that fails for longer must not hold up an erasure, a move or the trimming of the log. */
const PATIENCE_MS = 30_000;
const RETRY_MS = 1_000;
/** The age at which the alert AgentStateBackupOld fires. */
const CURRENT_MS = 75 * 60_000;

/** Work that the node requests repeatedly until it has a result. */
interface Job<Result> {
  readonly index: LogIndex;
  result: Result | undefined;
}

/** Carries out the requests that the node makes before it deletes data. */
export class NodeRequests implements BackupPort {
  private readonly saves = new Map<string, Job<'saved' | 'lost'>>();
  private readonly removals = new Map<string, Job<boolean>>();
  private readonly running = new Set<Promise<unknown>>();

  constructor(private readonly options: BackupContext & { readonly gate: HistoryGate }) {}

  saveLog(group: GroupId, through: LogIndex): ReturnType<BackupPort['saveLog']> {
    return this.resultOf(this.saves, `${group}`, through, () => this.save(group, through)) ?? 'waiting';
  }

  async tryToSaveLog(group: GroupId, through: LogIndex): Promise<boolean> {
    const attempt = this.upload(group, through).then(() => true, this.options.failed);
    return (await Promise.race([attempt, setTimeout(PATIENCE_MS, false, { ref: false })])) === true;
  }

  isCurrent(group: GroupId): boolean {
    const { gate, engine } = this.options;
    return engine.time.nowMs() - (gate.current?.verifiedMs(group) ?? 0) < CURRENT_MS;
  }

  holdsPart(snapshotId: string, group: GroupId): boolean {
    return this.options.gate.current?.holdsPart(snapshotId, group) ?? false;
  }

  removeNamespace(group: GroupId, ns: string, before: LogIndex): boolean {
    return (
      this.resultOf(this.removals, `${group} ${ns}`, before, () => this.remove(group, ns, before)) ?? false
    );
  }

  /** Resolves once the work has noticed that the node stops. */
  async settled(): Promise<void> {
    // A folder on a network drive may never respond.
    await Promise.race([Promise.all(this.running), setTimeout(RETRY_MS, undefined, { ref: false })]);
  }

  private resultOf<Result>(
    jobs: Map<string, Job<Result>>,
    name: string,
    index: LogIndex,
    work: () => Promise<Result | undefined>,
  ): Result | undefined {
    const known = jobs.get(name);
    if (known !== undefined && (known.index >= index || known.result === undefined)) return known.result;
    const job: Job<Result> = { index, result: undefined };
    jobs.set(name, job);
    const running: Promise<unknown> = work()
      .then((result) => (job.result = result))
      .finally(() => this.running.delete(running));
    this.running.add(running);
    return undefined;
  }

  private async save(group: GroupId, through: LogIndex): Promise<'saved' | 'lost' | undefined> {
    const { logger, signal, failed } = this.options;
    let untilMs = Infinity;
    do {
      try {
        await this.awaitUploader(group, through);
        await this.upload(group, through);
        return 'saved';
      } catch (error) {
        failed(error);
      }
      // The patience begins with the first failure, because a long upload before it was no failure.
      untilMs = Math.min(untilMs, performance.now() + PATIENCE_MS);
      await this.pause(RETRY_MS);
      if (signal.aborted) return undefined;
    } while (performance.now() < untilMs);
    logger.error(
      { alarm: 'backup_gap', group },
      'log entries must be deleted before they could be uploaded; the backup lacks the moments from its last upload to the next snapshot',
    );
    return 'lost';
  }

  /** Waits while another node is about to upload the entries, so that each is normally uploaded once. */
  private async awaitUploader(group: GroupId, through: LogIndex): Promise<void> {
    const { target, engine, config, gate, signal } = this.options;
    let listAtMs = 0;
    for (; !signal.aborted; await this.pause(RETRY_MS)) {
      const view = await engine.cluster.view();
      if (dutyToSave(view, { group, through }, config.region) !== 'wait') return;
      if (performance.now() < listAtMs) continue;
      if (lastIndexOf(await listGroup(target, rootOf(gate.historyOf(view)), group)) >= through) return;
      listAtMs = performance.now() + config.backupIntervalSeconds * 1_000;
    }
  }

  private async upload(group: GroupId, through: LogIndex): Promise<void> {
    const { engine, config, gate, signal } = this.options;
    signal.throwIfAborted();
    const view = await engine.cluster.view();
    const duty = dutyToSave(view, { group, through }, config.region);
    if (duty === 'none') return;
    const backup = (await gate.enter(view, duty === 'upload' ? [group] : [])).backupOf(group);
    if (duty !== 'upload') await backup.refresh();
    await backup.uploadLog(through);
  }

  /**
   * The node that uploads the group does the work, or that of the meta group if the group has left the region. The others
   * wait until the target shows the result. The node that uploads the meta group also covers the other histories.
   */
  private async remove(group: GroupId, ns: string, before: LogIndex): Promise<true | undefined> {
    const { target, engine, config, logger, gate, signal, failed } = this.options;
    const intervalMs = config.backupIntervalSeconds * 1_000;
    for (let pauseMs = RETRY_MS / 4; !signal.aborted; pauseMs = Math.min(2 * pauseMs, intervalMs)) {
      try {
        const view = await engine.cluster.view();
        const { own } = shareOf(view, config);
        if (own.includes(META_GROUP)) await (await gate.enter(view, [])).others.removeNamespaces([ns]);
        if (own.includes(groupsIn(view, config.region).includes(group) ? group : META_GROUP)) {
          const backup = (await gate.enter(view, [group])).backupOf(group);
          // Afterwards these entries are never uploaded, and the other namespaces would lack their moments.
          if (own.includes(group)) await backup.uploadLog(before);
          await backup.removeNamespace(ns, before);
          logger.info({ group, ns }, 'removed a pinned namespace from the backup of this region');
          return true;
        }
        const stored = await listGroup(target, rootOf(gate.historyOf(view)), group);
        if (isRemoved(stored, ns, before) && stored.leftovers.length === 0) return true;
      } catch (error) {
        failed(error);
      }
      await this.pause(pauseMs);
    }
    return undefined;
  }

  private pause(ms: number): Promise<void> {
    return setTimeout(ms, undefined, { signal: this.options.signal }).catch(() => undefined);
  }
}
