import { commandTime, encodeCommand } from '#codec';
import type { Call, CommandOutcome, StateError } from '#contracts';
import {
  addUsage,
  type Digest,
  dryRun,
  hasIdempotencyRecord,
  NO_USAGE,
  type Steps,
  type Usage,
} from '#state-machine';
import type { Quota } from '../../cluster/documents';
import { moved, overloaded } from '../../errors';
import type { PageTurns } from '../../group/page-turns';
import type { NextStage, Proposal } from '../../group/proposals';
import type { Replica } from '../../group/replica';
import { fitCalls } from './fit-calls';
import {
  exceededResource,
  type GrowingCommand,
  maxGrowth,
  operationsOf,
  quotaExceeded,
  quotaFor,
} from './quota';

/** Writes that wait for a dry run in one namespace, and their bytes. Further writes are refused with `overloaded`. */
const WAITING_WRITES = 1_000;
const WAITING_BYTES = 33_554_432;
/** Writes that one round examines. */
const ROUND_WRITES = 128;

/** The size of its bytes limits the growth of a command, and a dry run applies them. */
export interface EncodedProposal extends Proposal<GrowingCommand> {
  readonly bytes: Uint8Array;
}

interface Write extends EncodedProposal {
  readonly maxGrowth: Usage;
  readonly resolve: (outcome: CommandOutcome) => void;
  readonly reject: (error: unknown) => void;
}

export interface QuotaGateOptions {
  readonly ns: string;
  readonly replica: Replica;
  readonly turns: PageTurns;
  readonly digest: Digest;
  readonly quota: () => Quota;
  /** Returns `undefined` until all streams are counted. */
  readonly usage: () => Usage | undefined;
  readonly propose: NextStage;
  /** No write is waiting or being committed. */
  readonly onIdle: () => void;
}

/**
 * Admits the writes of one namespace at its leader (docs/adr/0145-quotas.md). A write is proposed at once if its largest
 * possible growth fits, in addition to that of all uncommitted writes. Otherwise it waits for those, and a dry run
 * measures its exact growth.
 */
export class QuotaGate {
  private readonly committing = new Set<Promise<void>>();
  private reserved = NO_USAGE;
  private readonly waiting: Write[] = [];
  private isMeasuring = false;

  constructor(private readonly options: QuotaGateOptions) {}

  admit(proposal: EncodedProposal): Promise<CommandOutcome> {
    return new Promise((resolve, reject) => {
      const write = {
        maxGrowth: maxGrowth(proposal.command, proposal.bytes.length),
        resolve,
        reject,
        ...proposal,
      };
      if (!this.isMeasuring && this.surelyFit([write])) return this.commit(write);
      const waitingBytes = this.waiting.reduce((sum, { bytes }) => sum + bytes.length, 0);
      if (this.waiting.length >= WAITING_WRITES || waitingBytes >= WAITING_BYTES) return reject(overloaded());
      this.waiting.push(write);
      if (!this.isMeasuring) void this.admitWaiting();
    });
  }

  private surelyFit(writes: readonly Write[]): boolean {
    const usage = this.options.usage();
    const growth = writes.reduce((sum, write) => addUsage(sum, write.maxGrowth), this.reserved);
    return usage !== undefined && exceededResource(this.options.quota(), usage, growth) === undefined;
  }

  private commit(write: Write): void {
    this.reserved = addUsage(this.reserved, write.maxGrowth);
    const committed: Promise<void> = this.options
      .propose(write)
      .then(write.resolve, write.reject)
      .then(() => {
        this.reserved = addUsage(this.reserved, write.maxGrowth, -1);
        this.committing.delete(committed);
        if (this.committing.size === 0 && !this.isMeasuring) this.options.onIdle();
      });
    this.committing.add(committed);
  }

  private async admitWaiting(): Promise<void> {
    this.isMeasuring = true;
    while (this.waiting.length > 0) {
      await Promise.all(this.committing);
      const round = this.takeIndependent();
      try {
        await this.measure(round);
      } catch (error) {
        for (const { reject } of round) reject(error);
      }
    }
    this.isMeasuring = false;
    if (this.committing.size === 0) this.options.onIdle();
  }

  /** Takes writes that share no id and no idempotency key with an earlier one, so that their dry runs stay valid. */
  private takeIndependent(): readonly Write[] {
    const seen = new Set<string>();
    const round: Write[] = [];
    const later: Write[] = [];
    for (const write of this.waiting.splice(0, ROUND_WRITES)) {
      const { command } = write;
      const keys = operationsOf(command).map(({ id }) => id);
      if (command.kind !== 'streams' && command.idempotency) keys.push(command.idempotency.key);
      (keys.some((key) => seen.has(key)) ? later : round).push(write);
      for (const key of keys) seen.add(key);
    }
    this.waiting.unshift(...later);
    return round;
  }

  /** Proposes or refuses each write. If this rejects, none was proposed. */
  private async measure(round: readonly Write[]): Promise<void> {
    const { ns, replica, digest, quota, usage } = this.options;
    const deadlineMs = Math.max(...round.map((write) => write.deadlineMs));
    let counted: Usage | undefined;
    while (counted === undefined) counted = await this.inTurn(deadlineMs, usage);
    if (this.surelyFit([...round, ...this.waiting])) {
      for (const write of [...round, ...this.waiting.splice(0)]) this.commit(write);
      return;
    }
    // Refusals don't pass through the log, so a deposed leader must not decide them.
    await replica.readLinearizable(() => undefined, deadlineMs);
    let used = counted;
    const reserve = (growth: Usage, write: GrowingCommand | Call): StateError | undefined => {
      const resource = exceededResource(quotaFor(write, quota(), replica.reader, ns), used, growth);
      if (resource !== undefined) return quotaExceeded(quota(), resource);
      used = addUsage(used, withoutSavings(growth));
      return undefined;
    };
    const decide = function* (this: QuotaGate, write: Write): Steps<void> {
      const { command } = write;
      const isRetry = (key?: string): boolean =>
        key !== undefined && hasIdempotencyRecord(replica.reader, ns, key, digest);
      if (command.kind === 'calls' && !isRetry(command.idempotency?.key)) {
        // Proposed even if no call fits: its record stops a delayed attempt from running calls that were refused.
        const timeMs = commandTime(write.bytes);
        const fitted = yield* fitCalls(command, { reader: replica.reader, digest, timeMs, reserve });
        return this.commit({ ...write, command: fitted, bytes: encodeCommand(fitted, timeMs) });
      }
      const { outcome, changes, growth } = yield* dryRun(replica.reader, digest, ns, write.bytes);
      // If it were proposed, a condition that fails now could hold by then.
      if (changes.length === 0) return write.resolve(outcome);
      const refusal = reserve(growth, command);
      if (refusal) throw refusal;
      this.commit(write);
    };
    await Promise.all(
      round.map((write) => this.inTurns(write.deadlineMs, decide.call(this, write)).catch(write.reject)),
    );
  }

  private async inTurns(deadlineMs: number, steps: Steps<void>): Promise<void> {
    while (!(await this.inTurn(deadlineMs, () => steps.next().done)));
  }

  /** Shares the event loop with other namespaces. */
  private inTurn<Result>(deadlineMs: number, run: () => Result): Promise<Result> {
    const { ns, replica, turns } = this.options;
    return turns.read({ ns }, deadlineMs, () => {
      // A refusal must not rest on the usage in a group that the namespace has left.
      if (!replica.proposals.accepts(ns)) throw moved();
      return run();
    });
  }
}

/** Space is only free once the write that frees it is committed. */
function withoutSavings({ objects, bytes, streams }: Usage): Usage {
  return { objects: Math.max(0, objects), bytes: Math.max(0, bytes), streams: Math.max(0, streams) };
}
