import type { Command, CommandOutcome, GroupId, MemberId, ReadRequest } from '#contracts';
import type { ReadOptions, ReadResponse } from '../protocol/reads';

/** Forwards requests to a node that can serve them. */
export interface Forwarding {
  /** Returns the last known leader of a group, from memory, or `NO_MEMBER`. */
  leaderOf(group: GroupId): MemberId;
  /**
   * Submits a command to the group's leader, on this node or on another one. Rejects like `Proposals.submit`, and with
   * `no_leader` if none is known.
   */
  submit(group: GroupId, command: Command, timeoutMs: number, subject?: string): Promise<CommandOutcome>;
  /** Sends a read to a node that has a replica of the group. */
  read(group: GroupId, request: ReadRequest, options: ReadOptions): Promise<ReadResponse>;
}
