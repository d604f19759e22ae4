import type { CommandOutcome, GroupId, MemberId, ReadRequest } from '#contracts';
import type { Consistency, ReadResponse } from '../protocol/reads';

/** Forwards requests to a node that can serve them. */
export interface Forwarding {
  /** Returns the last known leader of a group, from memory, or `NO_MEMBER`. */
  leaderOf(group: GroupId): MemberId;
  /** Sends an encoded command to the group's leader; rejects with `no_leader` if none is known. */
  write(
    group: GroupId,
    leader: MemberId | undefined,
    command: Uint8Array,
    timeoutMs: number,
  ): Promise<CommandOutcome>;
  /** Sends a read to a node that has a replica of the group. */
  read(
    group: GroupId,
    request: ReadRequest,
    consistency: Consistency,
    timeoutMs: number,
  ): Promise<ReadResponse>;
}
