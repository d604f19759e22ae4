import type { GroupId, LogIndex, NodeName } from '#contracts';
import { catalogOf } from './catalog';
import { BackupCorruption, BackupFormatUnsupported, unlessCorrupt } from './errors';
import { checkpointsPrefix } from './keys';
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
  /** The regions that the group is pinned to; empty if it has no pin. Absent if an earlier release wrote the record. */
  readonly pin?: readonly string[];
}

/** A history that was in the target before this one, and the time of its last upload then. */
export interface Predecessor {
  readonly clusterId: string;
  /** Absent if an earlier release wrote the record, which means the first history. */
  readonly history?: string;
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
  /** The time at which the history began. */
  readonly sinceMs?: number | undefined;
  /** From the node that uploads the meta group. */
  readonly predecessors?: readonly Predecessor[] | undefined;
}

export const encodeCheckpoint = (checkpoint: Checkpoint): Uint8Array =>
  Buffer.from(`${JSON.stringify({ format: 1, ...checkpoint })}\n`);

/** Rejects with {@link BackupCorruption} if the object is not a checkpoint. */
export async function readCheckpoint(target: BackupTarget, key: string): Promise<Checkpoint> {
  const text = Buffer.from(await target.get(key)).toString();
  try {
    const { format, ...checkpoint } = JSON.parse(text) as Checkpoint & { readonly format: number };
    const { node, groups, held, retention, writtenMs, sinceMs, predecessors } = checkpoint;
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
      sinceMs ?? 0,
    ];
    if (
      typeof node.name !== 'string' ||
      typeof node.region !== 'string' ||
      !numbers.every(Number.isSafeInteger)
    )
      throw new Error('invalid checkpoint');
    return checkpoint;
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
    const checkpoint = await readCheckpoint(target, key).catch(unlessCorrupt);
    if (checkpoint !== undefined) intact.set(key, checkpoint);
  }
  return intact;
}

/** Lists and reads the intact checkpoints of a history, by their keys. */
export async function listCheckpoints(
  target: BackupTarget,
  root: string,
): Promise<ReadonlyMap<string, Checkpoint>> {
  const [history] = catalogOf(await target.list(checkpointsPrefix(root)));
  return readIntactCheckpoints(target, history?.checkpoints ?? []);
}

/** Returns the newest mark of a group. */
export const newestMark = (marks: readonly Mark[], group: GroupId): Mark | undefined =>
  marks
    .filter((mark) => mark.group === group)
    .sort((left, right) => left.timeMs - right.timeMs)
    .at(-1);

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

/** Continues the record of stays with the groups that the region holds at a later time, each with its pin. */
export function heldAt(
  before: Checkpoint['held'],
  pins: ReadonlyMap<GroupId, readonly string[]>,
  timeMs: number,
): NonNullable<Checkpoint['held']> {
  const { timeMs: lastMs = 0, stays: earlier = [] } = before ?? {};
  const stays = earlier.map((stay): Stay => {
    const pin = pins.get(stay.group);
    return pin === undefined ? { untilMs: lastMs, ...stay } : { ...stay, pin };
  });
  for (const [group, pin] of pins) {
    const lasts = stays.some((stay) => stay.group === group && stay.untilMs === undefined);
    if (!lasts) stays.push({ group, fromMs: lastMs + 1, pin });
  }
  return { timeMs, stays };
}
