import type { History } from '#backup';
import { table } from '../cluster/table';
import { CommandFailure } from '../terminal';
import { historiesIn, nameOf, timeText, type OpenedBackup } from './open-backup';

export interface HistoryRequest {
  /** `s3://bucket/prefix` or a folder. */
  readonly from: string;
  /** The moment to restore; `undefined` for the newest one. */
  readonly atMs: number | undefined;
  readonly cluster: string | undefined;
  readonly history: string | undefined;
}

export interface Choice {
  readonly chosen: History;
  /** The other histories of the target that the options allow. */
  readonly others: readonly History[];
}

/**
 * Chooses the history to restore by the times at which each was written, never by its remaining objects. A history that has lost
 * objects then fails to restore, instead of giving way to the data of another cluster.
 */
export async function chooseHistory(backup: OpenedBackup, request: HistoryRequest): Promise<Choice> {
  const { pinnedGroupsLeftBehind } = await import('#backup');
  const { from, atMs } = request;
  const all = await historiesIn(backup, request);
  if (all.length === 0) throw await nothingFound(backup, request);
  const chosen = atMs === undefined ? await lastUploader(all) : historyAt(all, atMs);
  for (const history of all) {
    const groups = pinnedGroupsLeftBehind(history, chosen);
    if (groups.length === 0) continue;
    const problem = `${from} has pinned namespaces that ${nameOf(chosen)} lacks: they are in group ${groups.join(', ')} of ${nameOf(history)}`;
    throw undecided(problem, [chosen, history]);
  }
  return { chosen, others: all.filter((history) => history !== chosen) };
}

/** Returns a table of histories, and how to select one. */
export function choicesText(histories: readonly History[]): string {
  const rows = histories.map(({ stored, span }) => [
    stored.clusterId,
    stored.history,
    span.fromMs === 0 ? 'unknown' : timeText(span.fromMs),
    span.untilMs === 0 ? 'unknown' : timeText(span.untilMs),
  ]);
  return `Select one with --cluster and --history:\n${table([['CLUSTER', 'HISTORY', 'FROM', 'UNTIL'], ...rows]).trimEnd()}`;
}

async function lastUploader(all: readonly History[]): Promise<History> {
  const { hasEndedBefore } = await import('#backup');
  const [newest, ...older] = all as [History, ...History[]];
  const undated = older.find(
    (history) =>
      history.checkpoints.length === 0 &&
      history.span.untilMs >= newest.span.fromMs &&
      !hasEndedBefore(history, newest),
  );
  if (undated === undefined) return newest;
  throw undecided(`${nameOf(undated)} has lost its checkpoints, and may have uploaded last`, [
    newest,
    undated,
  ]);
}

/** For a moment outside of all histories, returns the nearest one, whose error then names its restorable times. */
function historyAt(all: readonly History[], atMs: number): History {
  const covering = all.filter(({ span }) => span.fromMs <= atMs && atMs <= span.untilMs);
  if (covering.length > 1) throw undecided(`several histories have the moment ${timeText(atMs)}`, covering);
  const distanceMs = ({ span }: History): number => Math.max(span.fromMs - atMs, atMs - span.untilMs);
  return covering[0] ?? (all.toSorted((left, right) => distanceMs(left) - distanceMs(right))[0] as History);
}

async function nothingFound(
  backup: OpenedBackup,
  { from, cluster, history }: HistoryRequest,
): Promise<CommandFailure> {
  const all = (cluster ?? history) === undefined ? [] : await historiesIn(backup);
  if (all.length === 0)
    return new CommandFailure(
      `${from} contains no complete backup. Check the location: it must be the target itself, not the folder of a cluster in it.`,
    );
  return undecided(`${from} has no such ${history === undefined ? 'cluster' : 'history'}`, all);
}

const undecided = (problem: string, histories: readonly History[]): CommandFailure =>
  new CommandFailure(`${problem}. ${choicesText(histories)}`);
