import type { GroupId } from '#contracts';
import type { HomeReport } from './region-reports';

/** The recent writes of a group. */
export interface GroupLoad {
  readonly group: GroupId;
  readonly perSecond: number;
  /** The namespaces with the most writes, busiest first. */
  readonly busiest: readonly { readonly ns: string; readonly perSecond: number }[];
}

/** `leaders`: the balancer moves no namespaces. */
export type BalancerMode = 'all' | 'leaders' | 'off';

/** The balancer's explanation for operators. */
export interface BalancerReport {
  readonly mode: BalancerMode;
  /** The result of its last check. */
  readonly state: string;
  /** Its latest steps, newest first. */
  readonly steps: readonly { readonly timeMs: number; readonly action: string; readonly reason: string }[];
  /** Namespaces that a certain region should lead. Absent from older nodes. */
  readonly homes?: readonly HomeReport[];
}

/** The part of a node's status that concerns the balancer. Nodes of older versions send none of it. */
export interface BalanceStatus {
  readonly loads: readonly GroupLoad[];
  /** Whether the node is about to stop, and so must not become a leader. */
  readonly isStopping: boolean;
  /** Groups whose leaders an operator has recently chosen through this node. */
  readonly chosen: readonly GroupId[];
  /** Only from the leader of the meta group, which runs the balancer. */
  readonly balancer: BalancerReport | undefined;
}
