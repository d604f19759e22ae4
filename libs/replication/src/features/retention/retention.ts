import { type Command, type GroupId, type LogIndex, StateError } from '#contracts';
import { nextExpiryMs, oldestCommit } from '#state-machine';
import type { Driver } from '../../group/driver';
import type { Replica } from '../../group/replica';
import { pauseAfter } from '../../group/step-pace';
import { type Clock, type LogStore, StateDiskFull } from '../../ports';
import type { FieldIndexing } from '../indexes/field-indexing';
import type { HistoryTrimming } from './history-trimming';

export interface HousekeepingOptions {
  readonly driver: Pick<Driver, 'all'>;
  readonly log: LogStore;
  readonly indexing: Pick<FieldIndexing, 'due'>;
  readonly trimming: Pick<HistoryTrimming, 'check' | 'due'>;

  readonly clock: Omit<Clock, 'soon'>;
  readonly intervalMs: number;
  /** Returns the retention of a group's history. */
  readonly retentionOf: (group: GroupId) => {
    readonly retentionMs: number;
    readonly retentionCommits: number;
  };
  /** Number of entries applied since the last trim that triggers the next one, and number kept for slow followers. */
  readonly trimEveryEntries: number;
  readonly keepEntries: number;
  /** Above this size, the log is trimmed as far as followers allow, however few entries it holds. */
  readonly logBytes: number;
  /** Index up to which the log may be trimmed while named snapshots need the rest; `undefined` if none does. */
  readonly trimmableTo: (group: GroupId) => LogIndex | undefined;
  /** Called after each round, for the periodic work of other parts of the node. */
  readonly onRound: () => void;
  readonly onError: (error: Error) => void;
}

/** Maximum number of objects or history rows that one command removes, so that applying it never blocks for long. */
const ROWS_PER_COMMAND = 256;
const PROPOSAL_TIMEOUT_MS = 10_000;
/** Objects that expire shortly after each other are removed together, at most this late. */
const EXPIRY_PAUSE_MS = 20;
/** Trims the log after this many commands, so that a long index build doesn't prevent it. */
const COMMANDS_PER_TRIM = 256;

/**
 * The periodic work of a node. A leader proposes the removal of expired objects and of old history, and the steps of
 * index builds. All of this happens only through the log, so a stalled leader changes nothing. Every replica flushes
 * its state and releases the part of the log before it.
 */
export class Housekeeping {
  private readonly busy = new Set<Replica>();
  private readonly floors = new WeakMap<Replica, LogIndex>();
  private readonly cancelExpiry = new Map<Replica, () => void>();
  private cancel: () => void = () => undefined;
  private running = true;

  constructor(private readonly options: HousekeepingOptions) {
    this.schedule();
  }

  stop(): void {
    this.running = false;
    this.cancel();
    for (const cancel of this.cancelExpiry.values()) cancel();
  }

  private schedule(): void {
    if (!this.running) return;
    this.cancel = this.options.clock.after(this.options.intervalMs, () => {
      for (const replica of this.options.driver.all()) {
        this.options.trimming.check(replica).catch((error: unknown) => {
          if (!(error instanceof StateError)) this.options.onError(error as Error);
        });
        this.visit(replica);
      }
      this.options.onRound();
      this.schedule();
    });
  }

  private visit(replica: Replica): void {
    if (this.busy.has(replica)) return;
    this.busy.add(replica);
    void this.maintain(replica)
      .catch((error: unknown) => {
        // A `StateError` means that leadership was lost; the next leader finds the same work. Errors of a replica that
        // was removed in the meantime don't matter: its state is closed.
        if (!this.running || error instanceof StateError || !this.isHeld(replica)) return;
        // The log already reports a full disk; the next round tries again.
        if (error instanceof StateDiskFull) return;
        this.options.onError(error instanceof Error ? error : new Error(String(error)));
      })
      .finally(() => {
        this.busy.delete(replica);
        this.visitAtNextExpiry(replica);
      });
  }

  /** Reads compare expiry times with the log's time, so an object expires once a command carries a later time. */
  private visitAtNextExpiry(replica: Replica): void {
    this.cancelExpiry.get(replica)?.();
    this.cancelExpiry.delete(replica);
    if (!this.running || !this.isHeld(replica) || !replica.isReadyLeader) return;
    const { clock, intervalMs } = this.options;
    const inMs = (nextExpiryMs(replica.store) ?? Infinity) - clock.wallMs();
    // Later expiries wait for the next round. None is missed, because a TTL is at least one second.
    if (inMs <= 0 || inMs >= intervalMs) return;
    const cancel = clock.after(Math.max(inMs, EXPIRY_PAUSE_MS), () => this.visit(replica));
    this.cancelExpiry.set(replica, cancel);
  }

  private isHeld(replica: Replica): boolean {
    return [...this.options.driver.all()].includes(replica);
  }

  private async maintain(replica: Replica): Promise<void> {
    try {
      await this.proposeDue(replica);
    } finally {
      if (this.running && this.isHeld(replica)) await this.trim(replica);
    }
  }

  private async proposeDue(replica: Replica): Promise<void> {
    for (let proposed = 1; this.running && replica.isReadyLeader; proposed++) {
      const command =
        this.due(replica) ?? this.options.trimming.due(replica) ?? (await this.options.indexing.due(replica));
      if (command === undefined) break;
      const { clock } = this.options;

      const [startMs, from] = [clock.monotonicMs(), replica.applied];
      const outcome = await replica.proposals.submit({ command, deadlineMs: startMs + PROPOSAL_TIMEOUT_MS });
      // A command that is rejected now, for example while a namespace starts to move, may succeed in the next round.
      if (outcome.kind === 'rejected') break;
      const step = { tookMs: clock.monotonicMs() - startMs, others: replica.applied - from - 1 };
      const pauseMs = command.kind === 'build' ? pauseAfter(step) : 0;
      if (pauseMs > 0) await new Promise<void>((resolve) => clock.after(pauseMs, resolve));
      if (this.running && proposed % COMMANDS_PER_TRIM === 0) await this.trim(replica);
    }
  }

  private due(replica: Replica): Command | undefined {
    const nowMs = this.options.clock.wallMs();
    const expiryMs = nextExpiryMs(replica.store);
    if (expiryMs !== undefined && expiryMs <= nowMs) return { kind: 'expire', limit: ROWS_PER_COMMAND };
    const { retentionMs, retentionCommits } = this.options.retentionOf(replica.group);
    const oldest = oldestCommit(replica.store);
    if (oldest === undefined) return undefined;
    const tooOld = oldest.tsMs < nowMs - retentionMs;
    const tooMany = oldest.commitSeq <= replica.commitSeq - retentionCommits;
    return tooOld || tooMany
      ? { kind: 'compact', retentionMs, retentionCommits, limit: ROWS_PER_COMMAND }
      : undefined;
  }

  private async trim(replica: Replica): Promise<void> {
    const { log, trimEveryEntries, keepEntries } = this.options;
    // A member that left the group keeps its replica until this configuration is durable.
    if (!replica.configured.isKept) await replica.flush();
    const applied = replica.releasable;
    const floor = this.floors.get(replica) ?? log.state(replica.group)?.floorIndex ?? 0;
    const isLarge = log.stats().bytes > this.options.logBytes;
    if (applied - floor < (isLarge ? 1 : trimEveryEntries + keepEntries)) return;
    // Large entries fill a disk even if they are few: keep only the entries that followers still need.
    const wanted = isLarge ? applied : applied - keepEntries;
    // Sending a backlog larger than the state takes longer than a new snapshot. A nearly full disk keeps no such
    // backlog.
    const stateBytes = log.space() === 'low' ? 0 : replica.store.bytes();
    const maxBacklogBytes = Math.max(this.options.logBytes, stateBytes);
    const needed = replica.neededFrom(this.options.clock.monotonicMs(), maxBacklogBytes) - 1;
    const upTo = Math.min(wanted, needed, this.options.trimmableTo(replica.group) ?? wanted);
    if (upTo <= floor) return;
    // Only entries that the state has on its own disk may leave the log.
    await replica.flush();
    // A state that a snapshot has just replaced is ahead of its log until the log restarts after it.
    if (!this.running || log.term(replica.group, upTo as LogIndex) === undefined) return;
    log.compact(replica.group, upTo as LogIndex);
    this.floors.set(replica, upTo as LogIndex);
  }
}
