import { type GroupId, StateError } from '#contracts';
import type { NodeContext } from './node-context';

/** Groups whose times differ by more than this exchange no data that expires. */
export const TIME_GAP_MS = 5_000;

export type GroupTimes = Pick<NodeContext, 'driver' | 'time' | 'gather'>;

/** Returns the time by which a group is ahead of another one. That is 0, unless one of them has stored a future time. */
export async function timeAheadMs(
  { driver, time, gather }: GroupTimes,
  group: GroupId,
  other: GroupId,
): Promise<number> {
  if (group === other) return 0;
  const areHere = driver.get(group) !== undefined && driver.get(other) !== undefined;
  const replicas = areHere ? [] : (await gather()).flatMap(({ replicas }) => replicas);
  const timeOf = (wanted: GroupId): number =>
    Math.max(
      driver.get(wanted)?.time.nowMs() ?? time.nowMs(),
      ...replicas.map((one) => (one.group === wanted ? (one.timeMs ?? 0) : 0)),
    );
  const aheadMs = timeOf(group) - timeOf(other);
  return Math.abs(aheadMs) > TIME_GAP_MS ? aheadMs : 0;
}

export function timeGap(aheadMs: number, group: GroupId, other: GroupId): StateError {
  const [ahead, behind] = aheadMs > 0 ? [group, other] : [other, group];
  return new StateError(
    'conflict',
    `The time of group ${ahead} is ${Math.round(Math.abs(aheadMs) / 1_000)} s ahead of group ${behind}, so data would expire at the wrong time. See "Timestamps are in the future" in docs/operations/troubleshooting.md.`,
  );
}
