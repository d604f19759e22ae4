import type { GroupId, HardState, LogEntry, LogIndex, Term } from '#contracts';
import type { LogGroupState, LogSegment, LogStats, LogStore, LogWrite } from '#replication';
import { Activity } from './activity';
import { Cleaner } from './cleaner';
import type { Disk, DiskFile } from './disk';
import { readEntry } from './entry-reader';
import { GroupCommit, type LogObserver } from './group-commit';
import { GroupLog } from './group-log';
import { hardStateFields } from './hard-state';
import { writeLogEnd } from './log-end';
import { LogTail, type TailPosition } from './log-tail';
import { RecordKind } from './record';
import { firstSegmentBytes, type SegmentTable } from './segment';
import { SegmentSupply } from './segment-supply';
import { forgetTornTails, hasTornTails } from './torn-tail';
import { verifySegment } from './verify-log';

export interface LogSettings {
  readonly dir: string;
  readonly disk: Disk;
  readonly segmentBytes: number;
  readonly recentBytes: number;
  readonly lowWaterBytes: number;
  readonly reservedBytes: () => number;
  readonly onFatal: (error: Error) => void;
  readonly observer: LogObserver | undefined;
  readonly monotonicMs: () => number;
}

/** The state that recovery rebuilt from disk. */
export interface RecoveredLog {
  readonly segments: SegmentTable;
  readonly groups: Map<GroupId, GroupLog>;
  readonly position: TailPosition;
  /** A segment prepared by an earlier run. */
  readonly prepared: DiskFile | undefined;
  /** Whether records of a removed group may still be in the log. */
  readonly forgot: boolean;
}

/** Free space is checked once per this many appended bytes: a few times per second at full load. */
const SPACE_REFRESH_BYTES = 4 * 1024 * 1024;
/** The cache shrinks to this share at once, so that it is not trimmed after every batch. */
const RECENT_KEPT_SHARE = 3 / 4;

/** The open log; {@link LogStore} specifies its guarantees. Created by `openLog`. */
export class Log implements LogStore {
  private readonly segmentTable: SegmentTable;
  private readonly groupLogs: Map<GroupId, GroupLog>;
  private readonly activity = new Activity();
  private readonly tail: LogTail;
  private readonly supply: SegmentSupply;
  private readonly commit: GroupCommit;
  private readonly cleaner: Cleaner;
  private readonly spaceWatch: SpaceWatch;
  private readonly firstOwnSequence: number;
  private recentBytes = 0;
  /** Number of removed groups, and how many of them are purged from the disk. */
  private forgets: number;
  private purgedForgets = 0;
  /** Whether `torn/` contains bytes. Only a start writes there. */
  holdsAside: boolean;
  /** Callbacks of appends that had nothing to sync. */
  private readonly unsyncedCallbacks: (() => void)[] = [];
  private recordedSequence = 0;
  private recording: Promise<void> | undefined;
  private failure: Error | undefined;
  private closing: Promise<void> | undefined;
  private onDrainFailed: ((error: Error) => void) | undefined;

  constructor(
    private readonly settings: LogSettings,
    recovered: RecoveredLog,
  ) {
    const { disk, dir: folder, segmentBytes, observer, monotonicMs } = settings;
    const { activity } = this;
    const onFatal = (error: Error): void => this.fail(error);
    const segments = (this.segmentTable = recovered.segments);
    const groups = (this.groupLogs = recovered.groups);
    this.firstOwnSequence = recovered.position.nextSequence;
    this.forgets = recovered.forgot ? 1 : 0;
    this.holdsAside = hasTornTails(disk, folder);
    const tail = (this.tail = new LogTail(segments, segmentBytes, recovered.position));
    this.spaceWatch = new SpaceWatch({
      disk,
      folder,
      marginBytes: () => settings.lowWaterBytes + settings.reservedBytes(),
      refreshBytes: Math.min(SPACE_REFRESH_BYTES, segmentBytes / 4),
      activity,
      onRefreshed: (freeBytes) => {
        if (this.supply.lacksRoom && freeBytes >= segmentBytes) this.supply.prepare();
      },
    });
    const onDiskFull = (): void =>
      this.onDrainFailed?.(new Error('the disk is full: the log cannot be synced'));
    const supply = new SegmentSupply({ disk, folder, segmentBytes, activity, onFatal, onDiskFull });
    this.supply = supply;
    const onBatchDurable = (): void => this.batchDurable();
    const commit = new GroupCommit({
      tail,
      supply,
      activity,
      onFatal,
      onBatchDurable,
      observer,
      monotonicMs,
    });
    this.commit = commit;
    const newest = segments.newest();
    if (newest !== undefined) commit.startAt(newest.id, newest.usedBytes);
    const isSpaceLow = (): boolean => this.isSpaceLow();
    const onRemoved = (): void => void this.spaceWatch.refresh();
    this.cleaner = new Cleaner({
      disk,
      folder,
      segments,
      groups,
      tail,
      commit,
      activity,
      segmentBytes,
      isSpaceLow,
      hasRoomForSegment: () => !supply.lacksRoom && this.spaceWatch.freeBytes >= segmentBytes,
      onRemoved,
      onFatal,
    });
    const isNew = segments.newest() === undefined;
    if (recovered.prepared === undefined)
      supply.prepare(isNew ? firstSegmentBytes(segmentBytes) : segmentBytes);
    else supply.adopt(recovered.prepared);
    void this.spaceWatch.refresh();
    this.cleaner.step();
  }

  groups(): readonly GroupId[] {
    return [...this.groupLogs.keys()];
  }

  state(group: GroupId): LogGroupState | undefined {
    const log = this.groupLogs.get(group);
    if (log === undefined) return undefined;
    return {
      hardState: log.hardState,
      floorIndex: log.floorIndex as LogIndex,
      floorTerm: log.floorTerm as Term,
      lastIndex: log.lastIndex as LogIndex,
      entryBytes: log.index.totalBytes,
    };
  }

  term(group: GroupId, index: LogIndex): Term | undefined {
    const log = this.groupLogs.get(group);
    if (log === undefined) return index === 0 ? (0 as Term) : undefined;
    return termOf(log, index) as Term | undefined;
  }

  entries(group: GroupId, low: LogIndex, high: LogIndex, maxBytes: number): readonly LogEntry[] {
    const log = this.groupLogs.get(group);
    const floorIndex = log?.floorIndex ?? 0;
    const lastIndex = log?.lastIndex ?? 0;
    if (low <= floorIndex)
      throw new RangeError(`entry ${low} of group ${group} is compacted up to ${floorIndex}`);
    if (low > high || high > lastIndex + 1) {
      throw new RangeError(`entries ${low} to ${high} of group ${group} go past the last, ${lastIndex}`);
    }
    const entries: LogEntry[] = [];
    if (log === undefined) return entries;
    let bytes = 0;
    for (let index: number = low; index < high; index++) {
      const entry = readEntry(this.segmentTable, log, index);
      bytes += entry.data.byteLength;
      if (bytes > maxBytes && entries.length > 0) break;
      entries.push(entry);
    }
    return entries;
  }

  append(writes: readonly LogWrite[], onDurable: () => void): void {
    this.assertOpen();
    if (this.failure !== undefined) return;
    for (const write of writes) this.take(write);
    this.whenDurable(onDurable);
    this.commit.pump();
    if (this.supply.lacksRoom) void this.spaceWatch.refresh();
  }

  compact(group: GroupId, index: LogIndex): void {
    this.assertOpen();
    const log = this.groupLogs.get(group);
    if (this.failure !== undefined || log === undefined || index <= log.floorIndex) return;
    const term = termOf(log, index);
    if (term === undefined) throw new RangeError(`group ${group} has no entry ${index} to compact up to`);
    const place = this.tail.put({ kind: RecordKind.floor, group, term, index });
    this.countingRecent(log, () => log.setFloor(index, term, place));
    this.commit.pump();
    if (this.supply.lacksRoom) void this.spaceWatch.refresh();
  }

  forget(group: GroupId): void {
    this.assertOpen();
    const log = this.groupLogs.get(group);
    if (this.failure !== undefined || log === undefined) return;
    this.tail.put({ kind: RecordKind.forget, group, term: 0, index: 0 });
    this.countingRecent(log, () => log.release());
    this.groupLogs.delete(group);
    this.forgets += 1;
    this.commit.pump();
  }

  space(): 'ok' | 'low' {
    const low = this.isSpaceLow();
    // A rejected client does not append, so only this call can detect that there is room again.
    if (low) void this.checkSpace();
    return low ? 'low' : 'ok';
  }

  checkSpace(): Promise<void> {
    const isOpen = this.closing === undefined && this.failure === undefined;
    return isOpen ? this.spaceWatch.refresh() : Promise.resolve();
  }

  stats(): LogStats {
    let bytes = 0;
    for (const segment of this.segmentTable.all()) bytes += segment.usedBytes;
    return {
      activeSegments: this.segmentTable.all().length,
      bytes,
      pendingMs: this.commit.pendingMs,
      freeBytes: this.spaceWatch.freeBytes,
      marginBytes: this.spaceWatch.marginBytes,
      lowWaterBytes: this.settings.lowWaterBytes,
    };
  }

  segments(): readonly LogSegment[] {
    return this.segmentTable.all().map(({ name, firstSequence, file, usedBytes, liveBytes }) => {
      const bytes = file?.sizeBytes() ?? usedBytes;
      return { name, firstSequence, bytes, usedBytes, neededBytes: liveBytes };
    });
  }

  async reclaim(): Promise<readonly LogSegment[]> {
    this.assertOpen();
    const before = this.segments();
    const newest = before.at(-1);
    // On a full disk there is no room for a new segment, and waiting for one would block the appends.
    if (newest !== undefined && newest.neededBytes * 2 < newest.usedBytes && !this.supply.lacksRoom) {
      this.beginSegment();
    }
    await this.cleaned();
    const left = new Set(this.segments().map(({ name }) => name));
    return before.filter(({ name }) => !left.has(name));
  }

  get holdsForgotten(): boolean {
    return this.forgets > this.purgedForgets;
  }

  async purge(): Promise<boolean> {
    this.assertOpen();
    if (this.isSpaceLow()) return false;
    const { forgets } = this;
    this.beginSegment();
    const begun = this.segmentTable.newest()?.firstSequence ?? 0;
    this.cleaner.emptyBelow(begun);
    await this.cleaned();
    if ((this.segmentTable.oldest()?.firstSequence ?? 0) < begun) return false;
    await forgetTornTails(this.settings.disk, this.settings.dir);
    this.purgedForgets = forgets;
    this.holdsAside = false;
    return true;
  }

  *verify(stepBytes: number): Generator<void, string | undefined, void> {
    const { disk, dir } = this.settings;
    for (const segment of [...this.segmentTable.all()]) {
      const { id, usedBytes } = segment;
      const isNeeded = (): boolean =>
        this.closing === undefined && segment.firstSequence >= this.tail.trimmedBelow;
      const isSynced = (offset: number): boolean => offset < usedBytes && this.commit.isDurable(id, offset);
      const damage = yield* verifySegment(
        disk,
        dir,
        segment.name,
        stepBytes,
        (offset) => isNeeded() && isSynced(offset),
      );
      if (damage !== undefined) return damage.message;
    }
    return undefined;
  }

  /**
   * Records the end of the log in separate files, once it is synced. A log that loses its newest records is otherwise
   * taken for a complete one. No append waits for this. Does nothing while an earlier call is in progress.
   */
  recordEnd(): Promise<void> {
    if (this.closing !== undefined || this.failure !== undefined) return Promise.resolve();
    return (this.recording ??= this.writeEnd().finally(() => (this.recording = undefined)));
  }

  /** A log whose end was recorded also records its final end. */
  close(): Promise<void> {
    this.closing ??= this.drain()
      .then(() => this.recording?.catch(() => undefined))
      .then(() => (this.recordedSequence > 0 ? this.writeEnd() : undefined))
      .finally(() => this.release());
    return this.closing;
  }

  private async writeEnd(): Promise<void> {
    const { nextSequence } = this.tail;
    if (nextSequence === this.recordedSequence) return;
    const groups = [...this.groupLogs.values()].map((log) => ({
      group: log.id,
      index: log.lastIndex as LogIndex,
      term: termOf(log, log.lastIndex) as Term,
    }));
    await new Promise<void>((resolve) => this.tail.whenDurable(resolve) || resolve());
    await writeLogEnd(this.settings.disk, this.settings.dir, { nextSequence, groups });
    this.recordedSequence = nextSequence;
  }

  private beginSegment(): void {
    this.tail.startNewSegment();
    this.tail.put({ kind: RecordKind.mark, group: 0, term: 0, index: 0 });
    this.commit.pump();
  }

  /** Resolves once the cleaner has finished. */
  private cleaned(): Promise<void> {
    return new Promise<void>((resolve) => {
      const clean = (): void => this.cleaner.whenIdle(resolve);
      if (!this.tail.whenDurable(clean)) clean();
    });
  }

  private isSpaceLow(): boolean {
    return this.spaceWatch.isLow || this.supply.lacksRoom;
  }

  /** Also calls back for an append without records: asynchronously and in the order of the appends. */
  private whenDurable(callback: () => void): void {
    if (this.unsyncedCallbacks.length > 0) this.tail.whenDurable(() => this.runUnsynced());
    if (this.tail.whenDurable(callback)) return;
    this.unsyncedCallbacks.push(callback);
    queueMicrotask(() => this.runUnsynced());
  }

  private runUnsynced(): void {
    if (this.failure !== undefined) return;
    for (const callback of this.unsyncedCallbacks.splice(0)) callback();
  }

  private take(write: LogWrite): void {
    const { group, reset, hardState, entries } = write;
    const existing = this.groupLogs.get(group);
    const log = existing ?? new GroupLog(group, this.segmentTable);
    assertFits(log, write);
    if (reset === undefined && hardState === undefined && entries.length === 0) return;
    if (existing === undefined) this.groupLogs.set(group, log);
    const { tail } = this;
    this.countingRecent(log, () => {
      if (reset !== undefined) {
        const { index, term } = reset;
        log.reset(index, term, tail.put({ kind: RecordKind.reset, group, term, index }));
      }
      const firstIndex = entries[0]?.index ?? Infinity;
      if (hardState !== undefined) {
        // A crash may keep this record but not the entries after it. The group's old entries at those indexes were
        // never committed, so this record's commit index stays below them.
        const commit = Math.min(hardState.commit, firstIndex - 1) as LogIndex;
        this.putHardState(log, { term: hardState.term, vote: hardState.vote, commit });
      }
      for (const entry of entries) {
        const { term, index, kind: entryKind, data: payload } = entry;
        const place = tail.put({ kind: RecordKind.entry, group, term, index, entryKind, payload });
        log.putEntry(index, term, place);
        log.recent.push(entry);
        this.spaceWatch.appended(place.bytes);
      }
      if (hardState !== undefined && hardState.commit >= firstIndex) this.putHardState(log, hardState);
    });
  }

  private putHardState(log: GroupLog, hardState: HardState): void {
    log.setHardState(hardState, this.tail.put(hardStateFields(log.id, hardState)));
  }

  private countingRecent(log: GroupLog, change: () => void): void {
    const before = log.recent.bytes;
    change();
    this.recentBytes += log.recent.bytes - before;
  }

  private batchDurable(): void {
    if (this.recentBytes > this.settings.recentBytes) this.dropRecent();
    this.cleaner.step();
  }

  /**
   * Drops the oldest entries from memory, starting with the group that uses the most. Keeps entries that cannot be
   * read back from disk yet.
   */
  private dropRecent(): void {
    const target = this.settings.recentBytes * RECENT_KEPT_SHARE;
    const fullestFirst = [...this.groupLogs.values()].sort((a, b) => b.recent.bytes - a.recent.bytes);
    for (const log of fullestFirst) {
      this.countingRecent(log, () => {
        const excess = this.recentBytes - target;
        const keepBytes = log.recent.bytes - excess;
        for (let entry = log.recent.oldest(); entry !== undefined; entry = log.recent.oldest()) {
          const { index } = entry;
          if (log.recent.bytes <= keepBytes) return;
          if (!this.commit.isDurable(log.index.segmentId(index), log.index.offset(index))) return;
          log.recent.dropOldest();
        }
      });
      if (this.recentBytes <= target) return;
    }
  }

  private fail(error: Error): void {
    if (this.failure !== undefined) return;
    this.failure = error;
    this.commit.stop();
    this.cleaner.stop();
    this.onDrainFailed?.(error);
    this.settings.onFatal(error);
  }

  private drain(): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.failure !== undefined) return reject(this.failure);
      this.onDrainFailed = reject;
      // Stops the cleaner first, because the mark must be the last record.
      this.cleaner.stop();
      if (this.tail.nextSequence > this.firstOwnSequence) {
        this.tail.put({ kind: RecordKind.mark, group: 0, term: 0, index: 0 });
      }
      const synced = (): void => {
        this.supply.stop();
        this.activity.whenIdle(resolve);
      };
      if (!this.tail.whenDurable(synced)) synced();
      this.commit.pump();
      if (this.supply.isStalled) reject(new Error('the disk is full: the log cannot be synced'));
    });
  }

  private release(): void {
    this.commit.stop();
    this.cleaner.stop();
    this.supply.stop();
    for (const segment of this.segmentTable.all()) segment.file?.close();
  }

  private assertOpen(): void {
    if (this.closing !== undefined) throw new Error('the log is closed');
  }
}

/** Returns the term of an existing entry or of the floor. */
function termOf(log: GroupLog, index: number): number | undefined {
  if (index === log.floorIndex) return log.floorTerm;
  return log.index.has(index) ? log.index.term(index) : undefined;
}

/** Rejects writes that do not continue the group's log. Runs before anything is changed: such a write is a bug. */
function assertFits(log: GroupLog, { group, reset, hardState, entries }: LogWrite): void {
  const floorIndex = reset?.index ?? log.floorIndex;
  const lastIndex = reset?.index ?? log.lastIndex;
  const first = entries[0];
  if (hardState !== undefined && hardState.commit > (entries.at(-1)?.index ?? lastIndex)) {
    throw new RangeError(`commit index ${hardState.commit} of group ${group} is past its last entry`);
  }
  if (first === undefined) return;
  if (first.index <= floorIndex || first.index > lastIndex + 1) {
    throw new RangeError(
      `entry ${first.index} of group ${group} does not continue the log (compacted to ${floorIndex}, last entry ${lastIndex})`,
    );
  }
  for (const [position, entry] of entries.entries()) {
    if (entry.index !== first.index + position) {
      throw new RangeError(`entry ${entry.index} of group ${group} does not follow the previous entry`);
    }
  }
}

export interface SpaceWatchOptions {
  readonly disk: Disk;
  readonly folder: string;
  /** With less free space, the disk is nearly full. */
  readonly marginBytes: () => number;
  /** Appended bytes after which the free space is checked again. */
  readonly refreshBytes: number;
  readonly activity: Activity;
  /** Runs after each successful check. */
  readonly onRefreshed: (freeBytes: number) => void;
}

/** Tracks whether the disk is nearly full, without a system call per append. */
export class SpaceWatch {
  freeBytes = 0;
  marginBytes = 0;
  private low = false;
  private appendedBytes = 0;
  private checking: Promise<void> | undefined;

  constructor(private readonly options: SpaceWatchOptions) {}

  get isLow(): boolean {
    return this.low;
  }

  appended(bytes: number): void {
    this.appendedBytes += bytes;
    if (this.appendedBytes >= this.options.refreshBytes) void this.refresh();
  }

  /** Resolves once the check has ended. Concurrent calls share one check. */
  refresh(): Promise<void> {
    if (this.checking !== undefined) return this.checking;
    let checked: () => void;
    const checking = (this.checking = new Promise((resolve) => (checked = resolve)));
    this.appendedBytes = 0;
    const { activity, disk, folder, marginBytes, onRefreshed } = this.options;
    activity.begin();
    // A compaction that ends during the check frees space and raises the margin. Both must be from the same side of it.
    const marginBefore = marginBytes();
    disk.freeBytes(folder, (error, bytes) => {
      this.checking = undefined;
      this.freeBytes = bytes;
      this.marginBytes = Math.ceil(Math.min(marginBefore, marginBytes()));
      // If the free space cannot be read, the disk counts as nearly full.
      this.low = error !== null || bytes < this.marginBytes;
      if (error === null) onRefreshed(bytes);
      activity.end();
      checked();
    });
    return checking;
  }
}
