import { matchesName } from '#contracts';
import { begunPurges } from '../../cluster/earlier-groups';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import { nodeOf } from '../../cluster/shards';
import type { DiskWait, Shortage } from '../../protocol/disk-reports';
import { PeerKind } from '../../protocol/peer-kinds';
import { LentRoom } from './lent-room';
import { LogCopies } from './log-copies';
import { MemberRooms } from './member-rooms';
import { decodeRoomMessage } from './room-messages';

export interface ReservationsPart extends NodePart {
  readonly copies: LogCopies;
  readonly members: MemberRooms;
  /** Returns the disks for which the move, the indexes and the erasures of a namespace wait. */
  readonly shortagesOf: (ns: string) => Promise<readonly Shortage[]>;
}

const NOTHING = new Uint8Array(0);

/** Reserves room on the disks of all members of a group, for the copies that pass through its log. */
export function reservationsPart(context: NodeContext): ReservationsPart {
  const lent = new LentRoom(context);
  const members = new MemberRooms(context, lent);
  // Members may still hold reservations of this node's previous process.
  const processId = Math.round(context.time.nowMs());
  let count = 0;
  const copies = new LogCopies(context, members, () => `${processId}-${count++}`);
  return {
    copies,
    members,
    shortagesOf: (ns) => shortagesOf(context, ns),
    requests: {
      [PeerKind.room]: (from, body) => lent.handle(from, decodeRoomMessage(body)).then(() => NOTHING),
    },
    stage: (replica) => copies.stage(replica),
    tick: () => {
      copies.tick();
      lent.tick();
    },
  };
}

async function shortagesOf(
  { directory, routing, gather }: NodeContext,
  ns: string,
): Promise<readonly Shortage[]> {
  const scrubbed = begunPurges(directory)
    .filter((named) => matchesName(named.ns, ns))
    .map(({ group }) => group);
  const groups = [routing.groupOf(ns), ...scrubbed];
  const concerns = ({ work, group, ns: waiting }: DiskWait): boolean =>
    work === 'erasure'
      ? group === undefined || groups.includes(group)
      : waiting !== undefined && matchesName(ns, waiting);
  return (await gather()).flatMap(({ member, disk }) => {
    const node = nodeOf(directory.nodes.get(member)?.name ?? `member ${member}`);
    return (disk?.waits ?? []).filter(concerns).map((wait) => ({ node, ...wait }));
  });
}
