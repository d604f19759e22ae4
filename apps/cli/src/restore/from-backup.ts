import { rm } from 'node:fs/promises';
import path from 'node:path';
import type { History, RestoredMoment, RestorePoint } from '#backup';
import type { RequestedErasure } from '#replication';
import { snapshotIn } from '../data/data-folder';
import { CommandFailure, type Terminal } from '../terminal';
import { downloadPoint, type Downloaded } from './backup-download';
import { chooseHistory, type Choice } from './history-choice';
import {
  historiesIn,
  lostCheckpointsText,
  nameOf,
  openBackup,
  timeText,
  type OpenedBackup,
} from './open-backup';
import { buildRestored, type Restored } from './restore-build';
import { planRestore } from './restore-plan';
import { describeLosses, restorePoint, type PointRequest } from './restore-point';
import type { ProgressBar } from './progress-bar';

export interface BackupRequest extends PointRequest {
  readonly nodeId: string | undefined;
  readonly keepErased: readonly string[];
}

interface Restore {
  readonly request: BackupRequest;
  readonly backup: OpenedBackup;
  readonly terminal: Terminal;
  readonly bar: ProgressBar;
}

/**
 * Builds a node in the empty folder `building` from a backup: chooses the history and the moment, downloads them, and repeats the
 * later erasures. Rejects if the result would lack anything, unless the request accepts that.
 */
export async function buildFromBackup(
  request: BackupRequest,
  building: string,
  { terminal, bar }: Pick<Restore, 'terminal' | 'bar'>,
): Promise<Restored> {
  const { from, nodeId, keepErased } = request;
  bar.show('reading the list of objects', 0);
  const backup = await openBackup(from, terminal.environment);
  const restore = { request, backup, terminal, bar };
  const choice = await chooseHistory(backup, request);
  // The folder is removed with everything that remains in it, also after a crash.
  const into = path.join(building, 'backup');
  const { point, snapshotId, indexes } = await downloadIntact(restore, choice, into);
  const record = await snapshotIn(into, snapshotId);
  const skippedEntries = terminal.environment['RAFT_SKIP_ENTRIES'];
  const plan = await planRestore(
    {
      dataDir: into,
      record,
      nodeId,
      skippedEntries,
      keepErased,
      target: { kind: 'latest' },
      isOwnState: false,
      ignoreDamagedLog: false,
    },
    () => undefined,
  );
  bar.end();
  terminal.out(await explainChoice(from, choice, point));
  const moment = { timeMs: point.timeMs, indexes };
  const laterErasures = await findLaterErasures(restore, choice.chosen, moment);
  const restored = await buildRestored(
    {
      ...plan,
      record: { ...record, missing: point.gaps.missing },
      backup: { laterErasures, isNodeKnown: point.node !== undefined },
    },
    building,
    { nowMs: terminal.nowMs(), onProgress: (what, share) => bar.show(what, share) },
  );
  expectAcceptable(restored, choice.chosen, request);
  return restored;
}

/** Continues without each corrupt object, as if it were missing. An earlier base and the log may replace it. */
async function downloadIntact(
  { request, backup: { target }, terminal, bar }: Restore,
  choice: Choice,
  into: string,
): Promise<Downloaded & { readonly point: RestorePoint }> {
  const { BackupCorruption, RestorePoints } = await import('#backup');
  const corrupt = new Set<string>();
  for (let { points } = choice.chosen; ; points = await RestorePoints.read(target, choice.chosen, corrupt)) {
    const point = await restorePoint(points, choice, request);
    const onProgress = (what: string): void => bar.show(what, 0);
    try {
      return { point, ...(await downloadPoint(target, point, { into, atMs: request.atMs, onProgress })) };
    } catch (error) {
      if (!(error instanceof BackupCorruption) || corrupt.has(error.key)) throw error;
      corrupt.add(error.key);
      bar.end();
      terminal.err(`corrupt: ${error.message}\n`);
      await rm(into, { recursive: true, force: true });
    }
  }
}

async function explainChoice(from: string, { chosen, others }: Choice, point: RestorePoint): Promise<string> {
  const lines = [`restoring ${from} as of ${timeText(point.timeMs)}`, `from ${nameOf(chosen)}`];
  const losses = await describeLosses(point);
  if (losses !== '') lines.push(`the backup is incomplete: ${losses}`);
  if (chosen.lacksCheckpoints)
    lines.push(
      `${lostCheckpointsText(chosen)}, so nothing shows whether the newest objects of the log are all there`,
    );
  for (const other of others.filter(
    ({ span }) => span.untilMs >= chosen.span.fromMs && span.fromMs <= point.timeMs,
  ))
    lines.push(`${nameOf(other)} has also uploaded in that time; --cluster and --history select it instead`);
  return `${lines.join('\n')}\n`;
}

/**
 * Returns the requests to repeat. Those of other histories are only named: they may be from a practice node, whose test must not
 * erase real data.
 */
async function findLaterErasures(
  { backup, terminal, bar }: Restore,
  chosen: History,
  moment: RestoredMoment,
): Promise<readonly RequestedErasure[]> {
  const { laterErasures } = await import('#backup');
  bar.show('searching for later erasures', 0);
  const { requests, isComplete } = await laterErasures(backup.target, chosen, moment);
  const endMs = Math.max(moment.timeMs, chosen.points.end()?.timeMs ?? 0);
  const lines = [
    isComplete
      ? `repeat the erasures and removals that were requested after ${timeText(endMs)}, where the backup ends`
      : 'the log after this time is incomplete: repeat the later erasures and removals that are not named below',
  ];
  for (const other of await historiesIn(backup)) {
    if (other.stored.root === chosen.stored.root || other.span.untilMs <= moment.timeMs) continue;
    const found = await laterErasures(backup.target, other, {
      timeMs: moment.timeMs,
      indexes: new Map(),
    });
    const names = [
      ...new Set(found.requests.filter(({ wasRefused }) => !wasRefused).map(({ command }) => command.ns)),
    ];
    if (names.length > 0)
      lines.push(
        `${nameOf(other)} has later erasures or removals, which are not repeated: ${names.join(', ')}`,
      );
  }
  bar.end();
  terminal.out(`${lines.join('\n')}\n`);
  return requests;
}

/** Checks what only the restored meta group can show. */
function expectAcceptable({ absent, erasures }: Restored, chosen: History, request: BackupRequest): void {
  if (chosen.lacksCheckpoints && absent.length > 0 && !request.allowIncomplete) {
    throw new CommandFailure(
      `the backup of ${nameOf(chosen)} is incomplete: it lacks group ${absent.join(', ')}. To restore the rest, add --allow-incomplete.`,
    );
  }
  const moving = erasures.find(({ result }) => result === 'moving')?.command.ns;
  if (moving !== undefined) {
    throw new CommandFailure(
      `${moving} was moving at that moment, so its later erasure or removal can't be repeated. Choose another time, or add --keep-erased ${moving} and repeat it after the start.`,
    );
  }
}
