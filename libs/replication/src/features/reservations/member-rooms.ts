import { type MemberId, StateError } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import { nodeOf } from '../../cluster/shards';
import { isNoRoom } from '../../disk/no-room';
import { noLeader } from '../../errors';
import type { Replica } from '../../group/replica';
import { encodeBody } from '../../protocol/json-bodies';
import type { NodeStatus } from '../../protocol/node-status';
import { PeerKind } from '../../protocol/peer-kinds';
import type { LentRoom } from './lent-room';
import type { RoomMessage } from './room-messages';

const REQUEST_TIMEOUT_MS = 1_000;
/** The refusal of a member that has gone down holds this long, so that restarting a node doesn't start the copy. */
const REFUSAL_MS = 120_000;

/**
 * Sends a leader's requests about room to the members of its group. Only a member that reports a shortage stops a copy:
 * one that is down must not do so for good, and one of an older release has no account.
 */
export class MemberRooms {
  /** Members whose last request timed out. No copy waits for them until they respond again. */
  private readonly silent = new Set<MemberId>();
  /** The last refusals, by member and copy. */
  private readonly refusals = new Map<string, { readonly error: StateError; readonly untilMs: number }>();

  constructor(
    private readonly context: Pick<NodeContext, 'member' | 'network' | 'directory' | 'clock' | 'gather'>,
    private readonly own: LentRoom,
  ) {}

  /** Rejects with `noRoom` if any member has none. */
  async askAll({ configuration }: Replica, message: RoomMessage): Promise<void> {
    const { voters, votersOutgoing, learners } = configuration;
    const members = [...new Set([...voters, ...votersOutgoing, ...learners])];
    const responses = members.map((member) => {
      const isSilent = this.silent.has(member);
      const refusal = this.refusalOf(member, message);
      return isSilent ? Promise.resolve(this.lastRefusal(member, message)) : refusal;
    });
    const refusal = (await Promise.all(responses)).find(isNoRoom);
    if (refusal !== undefined) throw refusal;
  }

  /** Whether a node has room for this member's state of a group. It may take several calls to measure that state. */
  async mayJoin({ group, configuration }: Replica, member: MemberId): Promise<boolean> {
    const nameOf = (one: MemberId): string => this.context.directory.nodes.get(one)?.name ?? `${one}`;
    const name = nameOf(member);
    // A member with the same name is the one that this member replaces.
    const isOtherShard = (other: string): boolean => other !== name && nodeOf(other) === nodeOf(name);
    const isOnNode = [...configuration.voters, ...configuration.learners].map(nameOf).some(isOtherShard);
    // The repair in the other shard would take the room that this check finds.
    const isRepairing = (status: NodeStatus): boolean =>
      isOtherShard(nameOf(status.member)) &&
      status.damaged?.some((one) => one.group === group && !one.hasIntactState) === true;
    if (isOnNode && (await this.context.gather()).some(isRepairing)) return false;
    try {
      await this.ask(member, { action: 'join', work: isOnNode ? 'shards' : 'catch_up', group });
      return true;
    } catch (error) {
      return !isNoRoom(error) && !isTimeout(error);
    }
  }

  private async refusalOf(member: MemberId, message: RoomMessage): Promise<StateError | undefined> {
    const key = keyOf(member, message);
    try {
      await this.ask(member, message);
      this.refusals.delete(key);
      return undefined;
    } catch (error) {
      if (!isNoRoom(error)) return this.lastRefusal(member, message);
      if (isBackground(message))
        this.refusals.set(key, { error, untilMs: this.context.clock.monotonicMs() + REFUSAL_MS });
      return error;
    }
  }

  private lastRefusal(member: MemberId, message: RoomMessage): StateError | undefined {
    const nowMs = this.context.clock.monotonicMs();
    for (const [key, { untilMs }] of this.refusals) if (untilMs <= nowMs) this.refusals.delete(key);
    return this.refusals.get(keyOf(member, message))?.error;
  }

  private async ask(member: MemberId, message: RoomMessage): Promise<void> {
    const { member: own, network } = this.context;
    if (member === own) return this.own.handle(own, message);
    if (!network.connected(member)) throw noLeader();
    try {
      await network.request(member, PeerKind.room, encodeBody(message), { timeoutMs: REQUEST_TIMEOUT_MS });
      this.silent.delete(member);
    } catch (error) {
      if (isTimeout(error)) this.silent.add(member);
      else this.silent.delete(member);
      throw error;
    }
  }
}

/** Only moves and indexes name their namespace. They repeat the same request, whereas the next fork may be smaller. */
function isBackground(message: RoomMessage): boolean {
  return 'request' in message && message.request.ns !== undefined;
}

function keyOf(member: MemberId, message: RoomMessage): string {
  const { work, group, ns } =
    'request' in message ? message.request : { work: message.action, group: 0, ns: '' };
  return JSON.stringify([member, work, group, ns]);
}

function isTimeout(error: unknown): boolean {
  return error instanceof StateError && error.code === 'timeout';
}
