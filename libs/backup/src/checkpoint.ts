import type { GroupId, LogIndex, NodeName } from '#contracts';
import { BackupCorruption, BackupFormatUnsupported } from './errors';
import type { RetentionTime } from './retention-time';
import type { BackupTarget } from './target';

/** Records that the stored log of a group contains everything up to a time. */
export interface Mark {
  readonly group: GroupId;
  readonly index: LogIndex;
  /** Everything acknowledged before this time is among the entries up to `index`. */
  readonly timeMs: number;
}

/** The time in which the nodes of the target's region held a group. A restore of a moment in it needs the group. */
export interface Stay {
  readonly group: GroupId;
  readonly fromMs: number;
  /** Absent while it lasts. */
  readonly untilMs?: number;
}

/** A cluster that was in the target before this one, and the time of its last upload then. */
export interface Predecessor {
  readonly clusterId: string;
  readonly writtenMs: number;
}

/** The groups that a node has uploaded, and how far. Written after the entries, so that groups are restored to one moment. */
export interface Checkpoint {
  readonly node: { readonly name: NodeName; readonly region: string };
  /** For each group, the newest mark, and the last one before each gap of its log. */
  readonly groups: readonly Mark[];
  /** From the node that uploads the meta group, as of the time `timeMs`. */
  readonly held?: { readonly timeMs: number; readonly stays: readonly Stay[] } | undefined;
  readonly retention?: RetentionTime | undefined;
  /** The trusted time of the upload. Marks have the log's time, which may be later. */
  readonly writtenMs?: number | undefined;
  /** From the node that uploads the meta group. */
  readonly predecessors?: readonly Predecessor[] | undefined;
}

export const encodeCheckpoint = (checkpoint: Checkpoint): Uint8Array =>
  Buffer.from(`${JSON.stringify({ format: 1, ...checkpoint })}\n`);

/** Rejects with {@link BackupCorruption} if the object is not a checkpoint. */
export async function readCheckpoint(target: BackupTarget, key: string): Promise<Checkpoint> {
  const text = Buffer.from(await target.get(key)).toString();
  try {
    const { format, node, groups, held, retention, writtenMs, predecessors } = JSON.parse(
      text,
    ) as Checkpoint & {
      readonly format: number;
    };
    if (format > 1) throw new BackupFormatUnsupported(key, format);
    const numbers = [
      format,
      ...groups.flatMap(({ group, index, timeMs }) => [group, index, timeMs]),
      ...(held === undefined ? [] : [held.timeMs]),
      ...(held?.stays.flatMap(({ group, fromMs, untilMs = 0 }) => [group, fromMs, untilMs]) ?? []),
      ...(retention ? [retention.timeMs] : []),
      ...(retention?.step ? [retention.step.byMs, retention.step.dueMs] : []),
      ...(predecessors?.map((one) => one.writtenMs) ?? []),
      writtenMs ?? 0,
    ];
    if (
      typeof node.name !== 'string' ||
      typeof node.region !== 'string' ||
      !numbers.every(Number.isSafeInteger)
    )
      throw new Error('invalid checkpoint');
    return { node, groups, held, retention, writtenMs, predecessors };
  } catch (cause) {
    if (cause instanceof BackupFormatUnsupported) throw cause;
    throw new BackupCorruption(key, (cause as Error).message, { cause });
  }
}

/** Omits corrupt ones: their nodes replace them with the next upload. */
export async function readIntactCheckpoints(
  target: BackupTarget,
  keys: readonly string[],
): Promise<ReadonlyMap<string, Checkpoint>> {
  const intact = new Map<string, Checkpoint>();
  for (const key of keys) {
    try {
      intact.set(key, await readCheckpoint(target, key));
    } catch (error) {
      if (!(error instanceof BackupCorruption)) throw error;
    }
  }
  return intact;
}

/** Several nodes may have uploaded the meta group, one after the other. */
export const newestHeld = (checkpoints: readonly Checkpoint[]): Checkpoint['held'] =>
  checkpoints
    .flatMap(({ held }) => held ?? [])
    .sort((left, right) => left.timeMs - right.timeMs)
    .at(-1);

/** Returns the time up to which every group of the region is uploaded; `Infinity` if no moment has all groups. */
export function lastCompleteMs(checkpoints: readonly Checkpoint[]): number {
  const marks = checkpoints.flatMap(({ groups }) => groups);
  const stays = newestHeld(checkpoints)?.stays.filter(({ untilMs }) => untilMs === undefined) ?? [];
  const ends = stays.map(({ group, fromMs }) =>
    Math.max(fromMs - 1, ...marks.filter((mark) => mark.group === group).map(({ timeMs }) => timeMs)),
  );
  return Math.min(...ends) || Infinity;
}

/** Continues the record of stays with the groups that the region holds at a later time. */
export function heldAt(
  before: Checkpoint['held'],
  groups: readonly GroupId[],
  timeMs: number,
): NonNullable<Checkpoint['held']> {
  const { timeMs: lastMs = 0, stays: earlier = [] } = before ?? {};
  const stays = earlier.map((stay) => (groups.includes(stay.group) ? stay : { untilMs: lastMs, ...stay }));
  const begun = groups.filter(
    (one) => !stays.some(({ group, untilMs }) => group === one && untilMs === undefined),
  );
  return { timeMs, stays: [...stays, ...begun.map((group) => ({ group, fromMs: lastMs + 1 }))] };
}
