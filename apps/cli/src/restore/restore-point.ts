import type { RestorePoint, RestorePoints } from '#backup';
import { CommandFailure } from '../terminal';
import { choicesText, type Choice, type HistoryRequest } from './history-choice';
import { nameOf, timeText } from './open-backup';

export interface PointRequest extends HistoryRequest {
  /** Accepts a moment that some groups don't reach. */
  readonly allowIncomplete: boolean;
}

/** Returns the requested moment of the chosen history. Fails if it lacks anything that the request doesn't accept. */
export async function restorePoint(
  points: RestorePoints,
  choice: Choice,
  request: PointRequest,
): Promise<RestorePoint> {
  const { atMs, allowIncomplete } = request;
  const point = atMs === undefined ? points.end() : (points.at(atMs) ?? points.partlyAt(atMs));
  const { groupsOfGaps } = await import('#replication');
  // At the end, a group that ends with its own last upload is complete.
  const lacking =
    point && (atMs === undefined ? [...point.gaps.missing, ...point.cutShort] : groupsOfGaps(point.gaps));
  if (point !== undefined && (allowIncomplete || lacking?.length === 0)) return point;
  const name = nameOf(choice.chosen);
  const problem =
    atMs === undefined
      ? `the backup of ${name} is incomplete: ${point ? await describeLosses(point) : 'it has no base of group 0, which every restore needs'}.`
      : `${unreachable(points, request.from, atMs)} \`agentstate backup list\` shows the restorable times of ${name}.`;
  const partly =
    atMs === undefined
      ? ' To restore the rest, add --allow-incomplete.'
      : ` With --allow-incomplete, it restores the other groups to that time, but ${point && (await describeLosses(point))}.`;
  const others =
    choice.others.length > 0 ? `\nThe target has other histories. ${choicesText(choice.others)}` : '';
  throw new CommandFailure(problem + (point ? partly : '') + others);
}

/** For example: `it lacks group 3; group 1 has lost objects, and ends at 2026-11-23T09:00:00.000Z`. Empty for a complete point. */
export async function describeLosses({ gaps, cutShort, runs }: RestorePoint): Promise<string> {
  const { describeGaps, groupsOfGaps } = await import('#replication');
  const others = { ...gaps, earlier: gaps.earlier.filter(({ group }) => !cutShort.includes(group)) };
  const losses = cutShort.map((group) => {
    const untilMs = runs.find(({ stored }) => stored.group === group)?.untilMs;
    return `group ${group} has lost objects${untilMs ? `, and ends at ${timeText(untilMs)}` : ''}`;
  });
  return [...(groupsOfGaps(others).length > 0 ? [describeGaps(others)] : []), ...losses].join('; ');
}

function unreachable(points: RestorePoints, from: string, atMs: number): string {
  const { ranges } = points;
  const lastMs = ranges.findLast(({ untilMs }) => untilMs < atMs)?.untilMs;
  const nextMs = ranges.find(({ fromMs }) => fromMs > atMs)?.fromMs;
  if (lastMs === undefined)
    return `${from} contains no complete backup that begins before ${timeText(atMs)}. Check the location and the time.`;
  const reason = points.end()?.cutShort.length ? ', because it has lost objects' : '';
  if (nextMs === undefined)
    return `the backup ends at ${timeText(lastMs)}${reason}. Choose that time or an earlier one.`;
  return `the backup lacks the moments between ${timeText(lastMs)} and ${timeText(nextMs)}. Choose one of these times.`;
}
