import { stampCommand } from '#codec';
import {
  type ClientCommand,
  type Command,
  type CommandOutcome,
  type GroupId,
  META_GROUP,
  type OwnershipCommand,
  StateError,
  type Term,
} from '#contracts';
import type { StateReader } from '#state-machine';
import { clockNotSet, moved } from '../errors';
import type { LogStore } from '../ports';
import { encodeWithinLimit, growsData, refuseUnsupported, ruleOf, setsTtl } from './command-rules';
import { subjectOfRow } from './home-rules';
import type { LogTime, NodeTime } from './log-time';
import type { NamespaceOwnership } from './namespace-ownership';
import { isPattern, prefixOf } from './prefix-map';
import { Unreadable } from './state-corruption';
import type { WriteTracer } from './write-tracer';

/** A command on its way into the log. */
export interface Proposal<Kind extends Command = Command> {
  readonly command: Kind;
  /** By the monotonic clock. */
  readonly deadlineMs: number;
  /** The subject of the client's token. It only decides the order in which waiting commands enter the log. */
  readonly subject?: string | undefined;
  /** The encoded command, if the node that forwarded it or a stage has encoded it. The log gets these same bytes. */
  readonly bytes?: Uint8Array | undefined;
  /** The command carries at least this time, even if the leader's clock is behind. */
  readonly minTimeMs?: number | undefined;
  /** The bytes that a step of a copy adds, if the command doesn't contain them. */
  readonly copiedBytes?: number | undefined;
}

/** Passes a proposal to the following stages and then into the log. Never throws; rejects like `submit`. */
export type NextStage = (proposal: Proposal) => Promise<CommandOutcome>;

/** A step between `submit` and the log of one replica. It may delay, refuse, split or combine proposals. */
export interface Stage {
  /** Returns `undefined` to let the proposal pass unchanged. Otherwise the stage calls `next` when it is ready. */
  admit(proposal: Proposal, next: NextStage): Promise<CommandOutcome> | undefined;
}

/** One proposal. Two of them can have the same generation. */
interface Leaving {
  readonly generation: number;
}

export interface ProposalsOptions {
  readonly replica: {
    readonly group: GroupId;
    readonly term: Term;
    readonly isReadyLeader: boolean;
    readonly isStalled: boolean;
    readonly isRemoved?: boolean;
    readonly ownership: NamespaceOwnership;
    readonly store: StateReader;
    readonly time: Pick<LogTime, 'nowMs'>;
  };
  /** Appends an entry to the replica's log. The replica gives this function to no other object. */
  readonly append: (bytes: Uint8Array, deadlineMs: number) => Promise<CommandOutcome>;
  /** In the order in which proposals pass them. */
  readonly stages: readonly Stage[];
  /** Returns the highest level that every node supports. */
  readonly commandLevel: () => number;
  readonly log: Pick<LogStore, 'space'>;
  readonly time: Pick<NodeTime, 'isSet' | 'isAwaited'>;
  readonly tracer?: WriteTracer | undefined;
}

/**
 * The only way for a command into the log of a replica. It enforces the command's row in `command-rules.ts`.
 *
 * Invariant: no write of a namespace follows its freeze in the log. Writes are refused from the moment that the freeze
 * is proposed, and ownership is checked in the same turn as the append, however long a stage has kept the proposal.
 */
export class Proposals {
  private readonly firstStage: NextStage;
  /** By namespace, the freezes and handovers that this leader has proposed in `leavingTerm`, and not applied yet. */
  private readonly leavingInTerm = new Map<string, readonly Leaving[]>();
  private leavingTerm = 0 as Term;

  constructor(private readonly options: ProposalsOptions) {
    this.firstStage = options.stages.reduceRight(
      (next: NextStage, stage) => rejecting((proposal) => stage.admit(proposal, next) ?? next(proposal)),
      rejecting((proposal) => this.append(proposal)),
    );
  }

  /**
   * Resolves once the command is committed and applied here. Rejects with `timeout` if the outcome is unknown. After
   * every other error nothing was written; `no_leader` and {@link moved} mean that the request should be routed again.
   */
  submit(proposal: Proposal): Promise<CommandOutcome> {
    const { replica, tracer } = this.options;
    const { command } = proposal;
    const refusal =
      this.refusalByOwnership(command) ?? this.refusalBySpace(command) ?? this.refusalByTime(command);
    if (refusal !== undefined) return Promise.reject(refusal);
    const outcome = this.firstStage(proposal);
    if (tracer !== undefined && ruleOf(command).sender === 'client')
      tracer.began('commit', replica.group, command as ClientCommand, outcome);
    return outcome;
  }

  /**
   * Whether commands of a namespace would pass right now. Use it to avoid waits and work for a command that would be
   * refused. `submit` needs no such check before it.
   */
  accepts(ns: string): boolean {
    const { isReadyLeader, ownership } = this.options.replica;
    return isReadyLeader && ownership.stateOf(ns) === 'owned' && !this.isLeaving(ns);
  }

  /** The release of a prefix concerns the namespaces that have no state of their own. */
  private isLeaving(ns: string): boolean {
    const { leaving } = this;
    if (leaving.size === 0) return false;
    if (leaving.has(ns)) return true;
    if (this.options.replica.ownership.get(ns) !== undefined) return false;
    return [...leaving.keys()].some((name) => isPattern(name) && ns.startsWith(prefixOf(name)));
  }

  /** Changes that were proposed in an earlier term are in the next leader's log, or lost. */
  private get leaving(): Map<string, readonly Leaving[]> {
    const { term } = this.options.replica;
    if (term !== this.leavingTerm) this.leavingInTerm.clear();
    this.leavingTerm = term;
    return this.leavingInTerm;
  }

  private refusalByOwnership(command: Command): StateError | undefined {
    if (this.options.replica.isRemoved === true) return moved();
    if (this.options.replica.isStalled) return new Unreadable();
    const { needs } = ruleOf(command);
    // A leader that has not applied all earlier entries may have a freeze ahead of it in its log.
    const passes =
      needs === 'ownership'
        ? 'ns' in command && this.accepts(command.ns)
        : needs === 'leader' || this.options.replica.isReadyLeader;
    return passes ? undefined : moved();
  }

  /**
   * Only the leader's disk counts: on any other node the write takes the same room. The meta group is exempt, because
   * operators need its documents to add nodes and to move data away.
   */
  private refusalBySpace(command: Command): StateError | undefined {
    const { log, replica } = this.options;
    if (log.space() !== 'low' || replica.group === META_GROUP || !growsData(command)) return undefined;
    return new StateError('storage_full', 'The disk is nearly full: only reads and deletes are served.');
  }

  /** A clock that is not set may be days behind. Data with a time to live would lose those days once it is set. */
  private refusalByTime(command: Command): StateError | undefined {
    const { time } = this.options;
    if (time.isSet) return undefined;
    if (time.isAwaited) return moved();
    return setsTtl(command) ? clockNotSet() : undefined;
  }

  private append(proposal: Proposal): Promise<CommandOutcome> {
    const { command, deadlineMs } = proposal;
    const refusal = this.refusalByOwnership(command);
    if (refusal !== undefined) throw refusal;
    const bytes = this.encode(proposal);
    return command.kind === 'ownership'
      ? this.appendOwnership(command, bytes, deadlineMs)
      : this.options.append(bytes, deadlineMs);
  }

  /** A command carries the time of the leader that proposes it. */
  private encode({ command, bytes, minTimeMs = 0 }: Proposal): Uint8Array {
    const { replica, commandLevel } = this.options;
    const timeMs = Math.max(minTimeMs, replica.time.nowMs());
    if (bytes !== undefined) {
      // The node that received the command has checked its level, possibly by newer documents than this node has.
      stampCommand(bytes, timeMs);
      return bytes;
    }
    const scoped = ruleOf(command).needs === 'servedRows' ? this.withinServedRows(command) : command;
    refuseUnsupported(scoped, commandLevel());
    return encodeWithinLimit(scoped, timeMs);
  }

  /** Rows that are being copied to another group must neither expire nor be compacted. */
  private withinServedRows(command: Command): Command {
    const { ownership, store } = this.options.replica;
    const hasOthers = ownership.hasUnserved(store) || this.leaving.size > 0;
    return hasOthers ? ({ ...command, servedOnly: true } as Command) : command;
  }

  private async appendOwnership(
    { ns, state, generation }: OwnershipCommand,
    bytes: Uint8Array,
    deadlineMs: number,
  ): Promise<CommandOutcome> {
    const own: Leaving = { generation };
    if (state !== 'owned') this.leaving.set(ns, [...(this.leaving.get(ns) ?? []), own]);
    try {
      const outcome = await this.options.append(bytes, deadlineMs);
      // A change of this generation was applied or rejected, so older ones no longer matter.
      this.keepLeaving(subjectOfRow(ns), (other) => other.generation > generation);
      return outcome;
    } catch (error) {
      // After a timeout the change may still be committed, and a write that is accepted now would follow it. After any other
      // error only this change is not in the log: an earlier freeze still is.
      if (!(error instanceof StateError && error.code === 'timeout'))
        this.keepLeaving(ns, (other) => other !== own);
      throw error;
    }
  }

  private keepLeaving(name: string, isKept: (leaving: Leaving) => boolean): void {
    const kept = this.leaving.get(name)?.filter(isKept) ?? [];
    if (kept.length > 0) this.leaving.set(name, kept);
    else this.leaving.delete(name);
  }
}

/** Turns exceptions into rejections without `async`, which would delay every response by further microtasks. */
function rejecting(stage: NextStage): NextStage {
  return (proposal) => {
    try {
      return stage(proposal);
    } catch (error) {
      return Promise.reject(error instanceof Error ? error : new Error(String(error)));
    }
  };
}
