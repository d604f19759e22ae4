import type { GroupId, LogEntry, LogIndex, Term } from '#contracts';
import type { LogGroupState, LogSegment, LogStats, LogStore, LogWrite } from '#replication';

export interface LogWatcher {
  /** Called before the log receives the writes. */
  appending(writes: readonly LogWrite[]): void;
  /** Called when the oldest pending append is durable. */
  durable(): void;
  forgetting(group: GroupId): void;
}

/** The real log with a watcher for appended and durable writes. */
export class WatchedLog implements LogStore {
  constructor(
    private readonly inner: LogStore,
    private readonly watcher: LogWatcher,
    /** Changes the writes that the log receives, to plant a bug. */
    private readonly alter: (write: LogWrite) => LogWrite,
  ) {}

  append(writes: readonly LogWrite[], onDurable: () => void): void {
    this.watcher.appending(writes);
    this.inner.append(writes.map(this.alter), () => {
      this.watcher.durable();
      onDurable();
    });
  }

  groups(): readonly GroupId[] {
    return this.inner.groups();
  }

  state(group: GroupId): LogGroupState | undefined {
    return this.inner.state(group);
  }

  term(group: GroupId, index: LogIndex): Term | undefined {
    return this.inner.term(group, index);
  }

  entries(group: GroupId, low: LogIndex, high: LogIndex, maxBytes: number): readonly LogEntry[] {
    return this.inner.entries(group, low, high, maxBytes);
  }

  compact(group: GroupId, index: LogIndex): void {
    this.inner.compact(group, index);
  }

  forget(group: GroupId): void {
    this.watcher.forgetting(group);
    this.inner.forget(group);
  }

  space(): 'ok' | 'low' {
    return this.inner.space();
  }

  checkSpace(): Promise<void> {
    return this.inner.checkSpace();
  }

  stats(): LogStats {
    return this.inner.stats();
  }

  segments(): readonly LogSegment[] {
    return this.inner.segments();
  }

  reclaim(): Promise<readonly LogSegment[]> {
    return this.inner.reclaim();
  }

  get holdsForgotten(): boolean {
    return this.inner.holdsForgotten;
  }

  get holdsAside(): boolean {
    return this.inner.holdsAside;
  }

  purge(): Promise<boolean> {
    return this.inner.purge();
  }

  close(): Promise<void> {
    return this.inner.close();
  }
}
