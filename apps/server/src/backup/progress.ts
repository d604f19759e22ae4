import {
  advanceRetentionTime,
  checkpointKey,
  encodeCheckpoint,
  heldAt,
  lastCompleteMs,
  listCheckpoints,
  newestHeld,
  newestMark,
  predecessorsOf,
  putVerified,
  recordedBeginMs,
  type BackupTarget,
  type Checkpoint,
  type Mark,
  type RetentionTime,
} from '#backup';
import { META_GROUP, type GroupId } from '#contracts';
import type { GroupBackup } from './group-backup';

export interface ProgressOptions {
  readonly target: BackupTarget;
  readonly root: string;
  /** The time at which the history began, unless a checkpoint has an earlier one. */
  readonly sinceMs: number;
  readonly node: Checkpoint['node'];
  /** Name of this node's shard. */
  readonly name: string;
  readonly retentionMs: number;
  /** Returns the time of the log. */
  readonly nowMs: () => number;
  readonly trustedMs: () => number;
  /** Receives moments that can't be restored: from a mark to the snapshot after it. */
  readonly onGap: (last: Mark) => void;
}

/** This node's checkpoint in a target. A mark is only replaced by one that covers the same moments. */
export class Progress {
  private marks: readonly Mark[] = [];
  /** The checkpoints of all nodes, as of the time when this one last took over a group. */
  private all: readonly Checkpoint[] = [];
  private held: Checkpoint['held'];
  private predecessors: Checkpoint['predecessors'];
  private known: readonly GroupId[] = [];
  private retention: { readonly time: RetentionTime; readonly atMs: number } | undefined;

  constructor(private readonly options: ProgressOptions) {}

  /** Earlier moments are past the retention. While the backup of a group stands still, the last complete moment stays. */
  async keptFromMs(): Promise<number> {
    const retainedMs = (this.retention?.time.timeMs ?? 0) - this.options.retentionMs;
    return Math.min(retainedMs, lastCompleteMs([...(await this.readAll()).values()]));
  }

  /** Returns the newest mark of a group that any node has stored. */
  newest(group: GroupId): Mark | undefined {
    return newestMark([...this.all.flatMap(({ groups }) => groups), ...this.marks], group);
  }

  /** Reads the checkpoints if this node has taken over a group: from another one, or from its own earlier process. */
  async resume(own: readonly GroupId[]): Promise<void> {
    const { target, root, name } = this.options;
    if (own.some((group) => !this.known.includes(group))) {
      const intact = await this.readAll();
      this.marks = intact.get(checkpointKey(root, name))?.groups ?? this.marks;
      this.all = [...intact.values()];
      this.held = newestHeld(this.all);
      this.predecessors ??= this.all.find(({ predecessors }) => predecessors)?.predecessors;
      if (own.includes(META_GROUP)) this.predecessors ??= await predecessorsOf(root, target);
    }
    this.known = own;
    if (own.length > 0) this.advanceRetention();
  }

  /** For a node's first claim. A restore would take a claim without a checkpoint for a sign that the checkpoint is lost. */
  async createIfAbsent(): Promise<void> {
    const { target, root, node, name, sinceMs, trustedMs } = this.options;
    const key = checkpointKey(root, name);
    if ((await target.list(key)).includes(key)) return;
    await putVerified(target, key, encodeCheckpoint({ node, groups: [], writtenMs: trustedMs(), sinceMs }));
  }

  /** Stores new marks. `pins` has the groups that the region held at `timeMs`. */
  async store(
    reached: readonly { readonly mark: Mark; readonly backup: GroupBackup }[],
    { pins, timeMs }: { readonly pins: ReadonlyMap<GroupId, readonly string[]>; readonly timeMs: number },
  ): Promise<void> {
    const { target, root, node, name, onGap } = this.options;
    if (reached.length === 0) return;
    const gaps: Mark[] = [];
    let marks = this.marks;
    for (const { mark, backup } of reached) {
      const isBeforeGap = ({ index }: Mark): boolean =>
        !backup.hasPruned(index) && !backup.continues(index, mark.index);
      const last = this.newest(mark.group);
      if (last !== undefined && isBeforeGap(last)) gaps.push(last);
      marks = [...marks.filter((one) => one.group !== mark.group || isBeforeGap(one)), mark];
    }
    const held = this.known.includes(META_GROUP) ? heldAt(this.held, pins, timeMs) : this.held;
    await putVerified(
      target,
      checkpointKey(root, name),
      encodeCheckpoint({
        node,
        groups: marks,
        held,
        retention: this.retention?.time,
        writtenMs: this.options.trustedMs(),
        sinceMs: recordedBeginMs(this.all) ?? this.options.sinceMs,
        predecessors: this.predecessors,
      }),
    );
    this.marks = marks;
    this.held = held;
    for (const last of gaps) onGap(last);
  }

  /** Returns the groups that the region has not held since a time. */
  endedBefore(timeMs: number): readonly GroupId[] {
    const marks = [...this.all.flatMap(({ groups }) => groups), ...this.marks];
    const stays = this.held?.stays ?? [];
    const ends = [...marks, ...stays.map(({ group, untilMs = Infinity }) => ({ group, timeMs: untilMs }))];
    const recent = new Set(ends.filter((end) => end.timeMs >= timeMs).map(({ group }) => group));
    return [...new Set(ends.map(({ group }) => group))].filter((group) => !recent.has(group));
  }

  private readAll(): Promise<ReadonlyMap<string, Checkpoint>> {
    return listCheckpoints(this.options.target, this.options.root);
  }

  /** Continues from the checkpoints, so that a start with a wrong clock counts as a step too. */
  private advanceRetention(): void {
    const [nowMs, atMs] = [this.options.nowMs(), performance.now()];
    const newest = (times: RetentionTime[]): RetentionTime | undefined =>
      times.sort((left, right) => left.timeMs - right.timeMs).at(-1);
    const before =
      this.retention?.time ??
      newest(this.all.flatMap(({ retention }) => retention ?? [])) ??
      newest(this.all.flatMap(({ groups }) => groups));
    const passed = {
      nowMs,
      elapsedMs: atMs - (this.retention?.atMs ?? atMs),
      retentionMs: this.options.retentionMs,
    };
    this.retention = { atMs, time: advanceRetentionTime(before ?? { timeMs: nowMs }, passed) };
  }
}
