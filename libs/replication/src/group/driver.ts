import type { GroupId, HardState, LogEntry } from '#contracts';
import type { Message } from '#raft';
import type { QueueOptions } from '../admission/waiting-room';
import type { Clock, LogStore, LogWrite } from '../ports';
import { PageTurns } from './page-turns';
import type { Replica } from './replica';
import { SyncMeter } from './sync-meter';

export interface DriverOptions {
  readonly log: LogStore;
  readonly clock: Clock;
  readonly queues: QueueOptions;
  readonly tickMs: number;
  /** A ReadIndex round without a response for this long starts again. */
  readonly readRetryMs: number;
  /** A log write that takes longer than this means that the disk hangs. */
  readonly diskPatienceMs: number;
  /** The number of ticks over which syncs are measured. */
  readonly syncWindowTicks: number;
  /** The disk hangs, or responds again. */
  readonly onDiskHung: (isHung: boolean) => void;
  /** Queues a group's messages for its peers; the order for each peer is kept. */
  readonly send: (replica: Replica, messages: readonly Message[]) => void;
  /** Sends the queued messages, in few frames for each peer; called at the end of each piece of work. */
  readonly flushSent: () => void;
  /** Called on a broken invariant or a failed apply: the process must end. */
  readonly onFatal: (error: Error) => void;
}

interface HandedOut {
  readonly replica: Replica;
  readonly mark: number;
  readonly hardState: HardState | undefined;
  readonly messages: readonly Message[];
}

/**
 * The event loop of a node. Each turn visits every replica that has work and combines their log writes into one append,
 * so that all groups share one write and one sync. Messages are sent at once, except those that confirm durable state:
 * they wait for the sync. Appends overlap: the next one is collected while the log syncs.
 *
 * Turns and ticks run after the input that has already arrived was handled ({@link Clock.soon}). So after a stall of
 * the process, the queued messages are handled before an election timeout is counted. The exception is a lone proposal;
 * see {@link proposed}.
 */
export class Driver {
  readonly pageTurns: PageTurns;
  readonly syncs: SyncMeter;
  private readonly replicas = new Map<GroupId, Replica>();
  private dirty = new Set<Replica>();
  /** Replicas that apply nothing more before the event loop has handled its input. */
  private readonly resting = new Set<Replica>();
  private scheduled = false;
  private appendsUnderWay = 0;
  /** Whether the last append with entries had only one, and found the log idle. */
  private wasLastEntryAlone = false;
  /** Set within {@link guard}, so that a proposal from a callback doesn't start a nested append. */
  private isWorking = false;
  private running = true;
  private isHung = false;
  private cancelTick: () => void = () => undefined;

  constructor(private readonly options: DriverOptions) {
    this.pageTurns = new PageTurns(options.queues);
    this.syncs = new SyncMeter(options.syncWindowTicks);
    this.scheduleTick();
  }

  add(replica: Replica): void {
    this.replicas.set(replica.group, replica);
    this.wake(replica);
  }

  remove(group: GroupId): void {
    const replica = this.replicas.get(group);
    if (replica === undefined) return;
    this.replicas.delete(group);
    this.dirty.delete(replica);
  }

  get(group: GroupId): Replica | undefined {
    return this.replicas.get(group);
  }

  all(): IterableIterator<Replica> {
    return this.replicas.values();
  }

  /** Whether the disk has not responded for so long that this node leaves leadership to others. */
  get isDiskHung(): boolean {
    return this.isHung;
  }

  /** Whether a replica applies no entries because its state has no room. */
  get isDiskFull(): boolean {
    return [...this.all()].some(({ applier }) => applier.isDiskFull);
  }

  /** Schedules a turn for a replica that has work, together with all others. Ignores a replica that was removed. */
  wake(replica: Replica): void {
    if (!this.holds(replica)) return;
    this.dirty.add(replica);
    if (this.scheduled || !this.running) return;
    this.scheduled = true;
    this.options.clock.soon(() => this.turn());
  }

  /**
   * Like {@link wake}, after a proposal. While proposals arrive one at a time, waiting for others to share the sync gains
   * nothing, so the log gets the entry at once. That shortens a single Python client's put by 5% on Node 22, from 0.82
   * to 0.78 ms. The first burst of proposals then takes two syncs instead of one.
   *
   * It applies nothing, so the state doesn't change during this call.
   */
  proposed(replica: Replica): void {
    const isIdle = this.running && !this.scheduled && !this.isWorking && this.appendsUnderWay === 0;
    if (isIdle && this.wasLastEntryAlone && this.holds(replica)) this.guard(() => this.gather([replica]));
    else this.wake(replica);
  }

  /** Passes a message to a replica. An error ends the process, as every error in a turn does. */
  step(replica: Replica, message: Message): void {
    if (this.running) this.guard(() => replica.step(message));
  }

  stop(): void {
    this.running = false;
    this.cancelTick();
  }

  private turn(): void {
    this.scheduled = false;
    if (!this.running || this.dirty.size === 0) return;
    const visited = this.dirty;
    this.dirty = new Set();
    this.guard(() => {
      this.gather(visited);
      for (const replica of visited)
        if (!this.resting.has(replica) && replica.applyQueued()) this.rest(replica);
    });
  }

  /** A sync starts a turn of its own, so one round of the event loop could otherwise have several steps of a replica. */
  private rest(replica: Replica): void {
    this.resting.add(replica);
    this.options.clock.soon(() => {
      this.resting.delete(replica);
      this.wake(replica);
    });
  }

  private gather(visited: Iterable<Replica>): void {
    const writes: LogWrite[] = [];
    const handedOut: HandedOut[] = [];
    const nowMs = this.options.clock.monotonicMs();
    for (const replica of visited) {
      const ready = replica.takeReady(nowMs);
      if (ready === undefined) continue;
      if (ready.messages.length > 0) this.options.send(replica, ready.messages);
      if (ready.appendMark !== 0) {
        writes.push({
          group: replica.group,
          reset: ready.snapshot,
          hardState: ready.hardState,
          entries: ready.entries,
        });
      }
      if (ready.appendMark !== 0 || ready.messagesAfterDurable.length > 0) {
        const { appendMark: mark, hardState, messagesAfterDurable: messages } = ready;
        handedOut.push({ replica, mark, hardState, messages });
      }
    }
    this.options.flushSent();
    if (handedOut.length === 0) return;
    let entryCount = 0;
    for (const { entries } of writes) entryCount += entries.length;
    if (entryCount > 0) this.wasLastEntryAlone = entryCount === 1 && this.appendsUnderWay === 0;
    // Append even without writes: the log calls back in order, so these messages wait for the state that they confirm.
    this.append(writes, handedOut, nowMs);
    for (const { group, entries } of writes)
      if (entries.length === 1) this.replicas.get(group)?.prepare(entries[0] as LogEntry);
  }

  private append(writes: readonly LogWrite[], handedOut: readonly HandedOut[], nowMs: number): void {
    const { log, clock } = this.options;
    this.appendsUnderWay += 1;
    log.append(writes, () => {
      this.syncs.synced(nowMs, clock.monotonicMs());
      this.durable(handedOut);
    });
  }

  private durable(handedOut: readonly HandedOut[]): void {
    this.appendsUnderWay -= 1;
    if (!this.running) return;
    // The turn below serves the replicas that this wakes.
    this.scheduled = true;
    this.guard(() => {
      for (const { replica, mark, hardState, messages } of handedOut) {
        // The replica was removed in the meantime: the log no longer has the state that these messages confirm.
        if (!this.holds(replica)) continue;
        if (mark !== 0) replica.appendDone(mark, hardState);
        if (messages.length > 0) this.options.send(replica, messages);
      }
      this.options.flushSent();
    });
    // New durable entries may be committed now: respond without waiting for another round of the event loop.
    this.turn();
  }

  private holds(replica: Replica): boolean {
    return this.replicas.get(replica.group) === replica;
  }

  private scheduleTick(): void {
    const { clock, tickMs } = this.options;
    const dueMs = clock.monotonicMs() + tickMs;
    this.cancelTick = clock.after(tickMs, () => {
      clock.soon(() => this.tick(dueMs));
      if (this.running) this.scheduleTick();
    });
  }

  private tick(dueMs: number): void {
    if (!this.running) return;
    const { clock, log, readRetryMs, diskPatienceMs, onDiskHung } = this.options;
    const nowMs = clock.monotonicMs();
    const { pendingMs } = log.stats();
    this.syncs.tick(pendingMs, Math.max(0, nowMs - dueMs));
    const isHung = pendingMs > diskPatienceMs;
    if (isHung !== this.isHung) onDiskHung(isHung);
    this.isHung = isHung;
    this.guard(() => {
      for (const replica of this.replicas.values()) replica.tick(nowMs, readRetryMs, isHung);
      if (this.appendsUnderWay === 0) this.probeDisk(nowMs);
    });
  }

  /** Without writes, a slow disk would be found late, and its recovery never. Writing a hard state again changes nothing. */
  private probeDisk(nowMs: number): void {
    const { log } = this.options;
    const { isUndecided } = this.syncs;
    for (const { group, health, isOnlyVoter } of this.replicas.values()) {
      const isWanted = health === 'disk_slow' || (isUndecided && !isOnlyVoter);
      const hardState = isWanted && log.space() === 'ok' ? log.state(group)?.hardState : undefined;
      if (hardState !== undefined) return this.append([{ group, hardState, entries: [] }], [], nowMs);
    }
  }

  private guard(work: () => void): void {
    const wasWorking = this.isWorking;
    this.isWorking = true;
    try {
      work();
    } catch (error) {
      this.stop();
      this.options.onFatal(error instanceof Error ? error : new Error(String(error)));
    }
    this.isWorking = wasWorking;
  }
}
