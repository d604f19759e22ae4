import type { GroupId } from '#contracts';
import { acceptsLoad, type NodeStatus } from '../../protocol/node-status';
import { ledLoads, ledWrites } from './leader-balance';
import type { GroupLoad } from '../../protocol/balance-reports';

/** A step that takes load off a busy group. */
export type Relief =
  | { readonly kind: 'move'; readonly ns: string; readonly to: GroupId; readonly reason: string }
  | { readonly kind: 'addGroup' | 'none'; readonly reason: string };

export interface BusyGroup {
  readonly load: GroupLoad;
  readonly leader: NodeStatus;
  /** All groups of its placement. */
  readonly siblings: readonly GroupId[];
  /** The responding members that may hold such groups. */
  readonly members: readonly NodeStatus[];
  readonly mayMove: (ns: string, to: NodeStatus) => boolean;
}

/**
 * Limits on a namespace's share of the difference between two leaders. A smaller one isn't worth a move. A larger one
 * would only make the other leader the busy one.
 */
const SHARE = { min: 0.01, max: 0.65 } as const;

/** Looks for a namespace that a member with less than half of the leader's load could take over. */
export function nextRelief({ load, leader, siblings, members, mayMove }: BusyGroup): Relief {
  const writes = ledWrites(leader);
  const busy = `the leader of group ${load.group} handles ${writes} writes/s`;
  const idle = members
    .filter((member) => acceptsLoad(member) && ledWrites(member) < writes / 2)
    .sort((left, right) => ledWrites(left) - ledWrites(right));
  const siblingAt = (member: NodeStatus): GroupId | undefined =>
    ledLoads(member).find(({ group }) => siblings.includes(group))?.group;
  const target = idle.find((member) => siblingAt(member) !== undefined) ?? idle[0];
  if (target === undefined) return { kind: 'none', reason: `${busy}, and no node or shard has much less` };
  const gap = writes - ledWrites(target);
  const fitting = load.busiest.find(
    ({ ns, perSecond }) =>
      perSecond >= gap * SHARE.min && perSecond <= gap * SHARE.max && mayMove(ns, target),
  );
  if (fitting === undefined)
    return { kind: 'none', reason: `${busy}, but moving a namespace would not help` };
  const to = siblingAt(target);
  if (to === undefined) {
    const kind = siblings.length < members.length ? 'addGroup' : 'none';
    return { kind, reason: `${busy}, and no group of its placement has an idle leader` };
  }
  const reason = `${busy}, that of group ${to} only ${ledWrites(target)}; the namespace has ${fitting.perSecond}`;
  return { kind: 'move', ns: fitting.ns, to, reason };
}
