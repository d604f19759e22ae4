import { type CommandOutcome, type CommitSeq, type LogIndex, StateError, type Term } from '#contracts';
import { noLeader } from '../errors';

interface WaitingProposal {
  readonly term: Term;
  readonly deadlineMs: number;
  readonly resolve: (outcome: CommandOutcome) => void;
  readonly reject: (error: StateError) => void;
}

/**
 * Proposals that are in the log and not decided yet, by index. A proposal is decided when an entry is applied at its
 * index. If the terms are equal, it is that entry. If not, another leader's entry took its place and it can never
 * commit (Log Matching). Until then its outcome is open, whichever node leads.
 */
export class PendingProposals {
  private readonly byIndex = new Map<LogIndex, WaitingProposal>();

  /** `onFailed` is called for every proposal that is not known to be committed, before its client is notified. */
  constructor(private readonly onFailed: (error: StateError) => void) {}

  get size(): number {
    return this.byIndex.size;
  }

  add(index: LogIndex, proposal: WaitingProposal): void {
    // A change of leader has cut off the older proposal here. Another member may still have it, and lead and commit it
    // later: only a different entry applied in its place proves that it is lost.
    const older = this.byIndex.get(index);
    if (older !== undefined) this.fail(older, outcomeUnknown());
    this.byIndex.set(index, proposal);
  }

  /** The entry at `index` was applied with this outcome. */
  settle(index: LogIndex, term: Term, outcome: CommandOutcome | undefined): void {
    const waiting = this.byIndex.get(index);
    if (waiting === undefined) return;
    this.byIndex.delete(index);
    if (waiting.term !== term || outcome === undefined) return this.fail(waiting, overwritten());
    waiting.resolve(outcome);
  }

  /** Rejects proposals at or below `index` that were not applied one by one, because a snapshot contains them. */
  abandonThrough(index: LogIndex): void {
    for (const [at, waiting] of this.byIndex) {
      if (at > index) continue;
      this.byIndex.delete(at);
      this.fail(waiting, outcomeUnknown());
    }
  }

  /** Rejects proposals past their deadline. Each proposer chose its own one, so this checks all of them. */
  expire(nowMs: number): void {
    for (const [at, waiting] of this.byIndex) {
      if (waiting.deadlineMs > nowMs) continue;
      this.byIndex.delete(at);
      this.fail(waiting, outcomeUnknown());
    }
  }

  /** The entry at `index` was withdrawn from the log. */
  reject(index: LogIndex, error: StateError): void {
    const waiting = this.byIndex.get(index);
    if (waiting !== undefined && this.byIndex.delete(index)) this.fail(waiting, error);
  }

  rejectAll(error: () => StateError): void {
    for (const waiting of this.byIndex.values()) this.fail(waiting, error());
    this.byIndex.clear();
  }

  private fail(waiting: WaitingProposal, error: StateError): void {
    this.onFailed(error);
    waiting.reject(error);
  }
}

export function outcomeUnknown(): StateError {
  return new StateError(
    'timeout',
    'The write was not confirmed in time; whether it happened is unknown. Read the object, or send the same write again.',
  );
}

function overwritten(): StateError {
  return new StateError(
    'no_leader',
    'Leadership changed before the write was committed; nothing was written.',
    {
      retry_after: 1,
    },
  );
}

interface WaitingRead {
  readonly deadlineMs: number;
  readonly run: () => void;
  readonly reject: (error: StateError) => void;
}

interface Round {
  readonly reads: WaitingRead[];
  /** The time and the context of the newest request for these reads. */
  startedMs: number;
  lastContext: number;
}

/**
 * Linearizable reads on one replica (Raft dissertation, section 6.4). Reads that arrive before the next ReadIndex round
 * starts share it. Contexts increase. A response confirms its own round and all earlier ones, because their reads arrived
 * before its request, but never a newer round. A read runs once the replica has applied the confirmed index.
 */
export class PendingReads {
  private gathering: WaitingRead[] = [];
  private readonly rounds = new Map<number, Round>();
  private readonly applying: { readonly index: LogIndex; readonly reads: readonly WaitingRead[] }[] = [];
  private nextContext: number;
  private needsRetry = false;

  /**
   * `contextBase` distinguishes this member's contexts from those of other members, and from those before a restart.
   */
  constructor(private readonly contextBase: number) {
    this.nextContext = contextBase + 1;
  }

  get waiting(): boolean {
    return this.gathering.length > 0 || this.needsRetry;
  }

  get size(): number {
    let count = this.gathering.length;
    for (const round of this.rounds.values()) count += round.reads.length;
    for (const group of this.applying) count += group.reads.length;
    return count;
  }

  add(deadlineMs: number, run: () => void, reject: (error: StateError) => void): void {
    this.gathering.push({ deadlineMs, run, reject });
  }

  /** Closes the round that was collecting reads. The caller requests the read index from the core with this context. */
  beginRound(nowMs: number): number {
    const context = this.nextContext++;
    this.rounds.set(context, { reads: this.gathering, startedMs: nowMs, lastContext: context });
    this.gathering = [];
    this.needsRetry = false;
    return context;
  }

  /**
   * Requests another round if one has had no response for `retryMs`. The old round stays open: its response may only be
   * slow, and then the response to each retry would be too late as well.
   */
  retry(nowMs: number, retryMs: number): void {
    for (const round of this.rounds.values()) {
      if (nowMs - round.startedMs < retryMs) continue;
      round.startedMs = nowMs;
      round.lastContext = this.nextContext;
      this.needsRetry = true;
    }
  }

  /** Whether {@link beginRound} has returned this context. */
  has(context: number): boolean {
    return context > this.contextBase && context < this.nextContext;
  }

  /** The core has confirmed a round. */
  confirmed(context: number, index: LogIndex, applied: LogIndex): void {
    if (!this.has(context)) return;
    for (const [own, { reads }] of this.rounds) {
      if (own > context) break;
      this.rounds.delete(own);
      if (index <= applied) for (const read of reads) read.run();
      else this.applying.push({ index, reads });
    }
  }

  /** Rejects the reads whose newest request this was. */
  failed(context: number): void {
    if ((this.rounds.get(context)?.lastContext ?? context) !== context) return;
    for (const [own, { reads, lastContext }] of this.rounds) {
      if (own > context) break;
      if (lastContext !== context) continue;
      this.rounds.delete(own);
      for (const read of reads) read.reject(noLeader());
    }
  }

  appliedTo(index: LogIndex): void {
    for (let at = 0; at < this.applying.length;) {
      const group = this.applying[at];
      if (group === undefined || group.index > index) {
        at += 1;
        continue;
      }
      this.applying.splice(at, 1);
      for (const read of group.reads) read.run();
    }
  }

  expire(nowMs: number): void {
    const late = (read: WaitingRead): boolean => {
      if (read.deadlineMs > nowMs) return false;
      read.reject(new StateError('timeout', 'A quorum did not confirm the read in time; try again.'));
      return true;
    };
    this.gathering = this.gathering.filter((read) => !late(read));
    for (const [context, round] of this.rounds) {
      const left = round.reads.filter((read) => !late(read));
      if (left.length === 0) this.rounds.delete(context);
      else this.rounds.set(context, { ...round, reads: left });
    }
    for (const [at, group] of this.applying.entries()) {
      this.applying[at] = { index: group.index, reads: group.reads.filter((read) => !late(read)) };
    }
  }

  rejectAll(error: () => StateError): void {
    const all = [
      ...this.gathering,
      ...[...this.rounds.values()].flatMap((round) => round.reads),
      ...this.applying.flatMap((group) => group.reads),
    ];
    this.gathering = [];
    this.needsRetry = false;
    this.rounds.clear();
    this.applying.length = 0;
    for (const read of all) read.reject(error());
  }
}

interface WaitingPosition {
  readonly seq: CommitSeq;
  readonly deadlineMs: number;
  readonly resolve: () => void;
  readonly reject: (error: StateError) => void;
}

/**
 * Reads that wait until this replica has applied a commit position. With them, clients read their own writes on any
 * node.
 */
export class PendingPositions {
  private waiting: WaitingPosition[] = [];

  get size(): number {
    return this.waiting.length;
  }

  /** Resolves once `seq` is reached; rejects with `timeout` after the deadline. */
  wait(seq: CommitSeq, applied: CommitSeq, deadlineMs: number): Promise<void> {
    if (applied >= seq) return Promise.resolve();
    return new Promise((resolve, reject) => this.waiting.push({ seq, deadlineMs, resolve, reject }));
  }

  reached(applied: CommitSeq): void {
    if (this.waiting.length === 0) return;
    const due = this.waiting.filter(({ seq }) => seq <= applied);
    if (due.length === 0) return;
    this.waiting = this.waiting.filter(({ seq }) => seq > applied);
    for (const { resolve } of due) resolve();
  }

  expire(nowMs: number, applied: CommitSeq): void {
    if (this.waiting.length === 0) return;
    const late = this.waiting.filter(({ deadlineMs }) => deadlineMs <= nowMs);
    if (late.length === 0) return;
    this.waiting = this.waiting.filter(({ deadlineMs }) => deadlineMs > nowMs);
    for (const { seq, reject } of late) {
      reject(
        new StateError(
          'timeout',
          `This replica has applied commit position ${applied}, but not ${seq} yet; try again.`,
        ),
      );
    }
  }

  rejectAll(error: () => StateError): void {
    const { waiting } = this;
    this.waiting = [];
    for (const { reject } of waiting) reject(error());
  }
}
