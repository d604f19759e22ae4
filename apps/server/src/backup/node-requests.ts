import { setTimeout } from 'node:timers/promises';
import { lastIndexOf, listGroup, rootOf } from '#backup';
import { META_GROUP, type GroupId, type LogIndex } from '#contracts';
import type { BackupPort, Pass, ScheduledJob } from '#replication';
import type { HistoryGate } from './history-gate';
import { isRemoved } from './namespace-purge';
import { dutyToSave, groupsIn, shareOf } from './shares';
import type { BackupContext } from './uploader';

/** A target that fails for longer must not hold up an erasure, a move or the trimming of the log. */
const PATIENCE_MS = 30_000;
const RETRY_MS = 1_000;
/** The age at which the alert AgentStateBackupOld fires. */
const CURRENT_MS = 75 * 60_000;

/** Work that the node requests repeatedly until it has a result. */
interface Request<Result> {
  readonly group: GroupId;
  readonly index: LogIndex;
  result?: Result;
}

interface Save extends Request<'saved' | 'lost'> {
  /** The patience begins with the first failure, because a long upload before it was no failure. */
  giveUpMs: number;
  listAtMs: number;
}

interface Pin extends Request<true> {
  readonly ns: string;
  pauseMs: number;
}

/** Carries out the requests that the node makes before it deletes data. */
export class NodeRequests implements BackupPort {
  private readonly saves = new Map<GroupId, Save>();
  private readonly pins = new Map<string, Pin>();
  private readonly saving: ScheduledJob<Save>;
  private readonly pinning: ScheduledJob<Pin>;

  constructor(private readonly options: BackupContext & { readonly gate: HistoryGate }) {
    const { engine, signal } = options;
    const holds = ({ result }: Request<unknown>): boolean => !signal.aborted && result === undefined;
    this.saving = engine.jobs.add<Save>({
      name: 'backup_before_trim',
      keyOf: ({ group }) => `group ${group}`,
      holds,
      isOnRequest: true,
      work: (pass, save) => this.save(pass, save),
    });
    this.pinning = engine.jobs.add<Pin>({
      name: 'backup_pin',
      keyOf: ({ group, ns }) => `${ns} in group ${group}`,
      holds,
      isOnRequest: true,
      work: (pass, pin) => this.applyPin(pass, pin),
    });
  }

  saveLog(group: GroupId, index: LogIndex): ReturnType<BackupPort['saveLog']> {
    const known = this.saves.get(group);
    if (covers(known, index)) return known.result ?? 'waiting';
    const save = { group, index, giveUpMs: Infinity, listAtMs: 0 };
    this.saves.set(group, save);
    this.saving.wake(save);
    return 'waiting';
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

  removeNamespace(group: GroupId, ns: string, index: LogIndex): boolean {
    const known = this.pins.get(`${group} ${ns}`);
    if (covers(known, index)) return known.result ?? false;
    const pin = { group, ns, index, pauseMs: RETRY_MS / 4 };
    this.pins.set(`${group} ${ns}`, pin);
    this.pinning.wake(pin);
    return false;
  }

  /** Resolves once the work has noticed that the node stops. */
  async settled(): Promise<void> {
    // A folder on a network drive may never respond.
    await Promise.race([
      Promise.all([this.saving.settled(), this.pinning.settled()]),
      setTimeout(RETRY_MS, undefined, { ref: false }),
    ]);
  }

  private async save(pass: Pass, save: Save): Promise<void> {
    const { logger, failed } = this.options;
    const { group, index } = save;
    try {
      if (await this.awaitsUploader(save)) {
        pass.waitFor('another node uploads these entries');
        return this.saving.startIn(RETRY_MS, save);
      }
      await this.upload(group, index);
      save.result = 'saved';
      return;
    } catch (error) {
      failed(error, pass);
    }
    save.giveUpMs = Math.min(save.giveUpMs, performance.now() + PATIENCE_MS);
    if (pass.isCancelled || performance.now() < save.giveUpMs) return this.saving.startIn(RETRY_MS, save);
    logger.error(
      { alarm: 'backup_gap', group },
      'log entries must be deleted before they could be uploaded; the backup lacks the moments from its last upload to the next snapshot',
    );
    save.result = 'lost';
  }

  /** Whether another node is about to upload the entries, so that each is normally uploaded once. */
  private async awaitsUploader(save: Save): Promise<boolean> {
    const { target, engine, config, gate } = this.options;
    const { group, index: through } = save;
    const view = await engine.cluster.view();
    if (dutyToSave(view, { group, through }, config.region) !== 'wait') return false;
    if (performance.now() < save.listAtMs) return true;
    if (lastIndexOf(await listGroup(target, rootOf(gate.historyOf(view)), group)) >= through) return false;
    save.listAtMs = performance.now() + config.backupIntervalSeconds * 1_000;
    return true;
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

  private async applyPin(pass: Pass, pin: Pin): Promise<void> {
    const { config, failed } = this.options;
    const isGone = await this.remove(pin).catch((error: unknown) => failed(error, pass));
    if (isGone === true) {
      pin.result = true;
      return;
    }
    if (isGone === false) pass.waitFor('another node rewrites the backup');
    // Each pass lists the target, which costs money on S3.
    this.pinning.startIn(pin.pauseMs, pin);
    pin.pauseMs = Math.min(2 * pin.pauseMs, config.backupIntervalSeconds * 1_000);
  }

  /**
   * The node that uploads the group does the work, or that of the meta group if the group has left the region. The others
   * wait until the target shows the result. The node that uploads the meta group also covers the other histories.
   */
  private async remove({ group, ns, index: before }: Pin): Promise<boolean> {
    const { target, engine, config, logger, gate } = this.options;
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
    return isRemoved(stored, ns, before) && stored.leftovers.length === 0;
  }
}

/** A later request waits until the one in progress has its result. */
function covers<Known extends Request<unknown>>(known: Known | undefined, index: LogIndex): known is Known {
  return known !== undefined && (known.index >= index || known.result === undefined);
}
