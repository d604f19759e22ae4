// Copies threads between two checkpointers.
import { createHash } from 'node:crypto';
import {
  type BaseCheckpointSaver,
  type ChannelVersions,
  type Checkpoint,
  type CheckpointTuple,
  getCheckpointId,
  type PendingWrite,
  RESUME,
  WRITES_IDX_MAP,
} from '@langchain/langgraph-checkpoint';
import type { Address } from './checkpoints.js';
import { CopyError, reporting, same } from './copy-report.js';
import { type Listing, listingOf } from './copy-savers.js';

/** The numbers of threads, checkpoints and writes of the source that were read back from the target. */
export interface CopiedThreads {
  readonly threads: number;
  readonly checkpoints: number;
  readonly writes: number;
}

/** Options of {@link copyThreads}. */
export interface CopyThreadsOptions {
  /** The threads to copy. Default: all. */
  readonly threadIds?: readonly string[];
  /** Receives the numbers so far. Default: a line on the terminal. */
  readonly onProgress?: (counts: CopiedThreads) => void;
}

/** The results of a task, which are final, and its errors, interrupts and resume values. */
type TaskWrites = readonly [results: PendingWrite[], others: PendingWrite[]];

/**
 * Copies threads with all their checkpoints and writes, and reads each one back. After a failure, call it again. Throws
 * `CopyError` if the target returns other data than the source.
 */
export async function copyThreads(
  source: BaseCheckpointSaver,
  target: BaseCheckpointSaver & { setup?: unknown },
  { threadIds, onProgress }: CopyThreadsOptions = {},
): Promise<CopiedThreads> {
  if (typeof threadIds === 'string') throw new TypeError('threadIds must be a list of ids, but is a string');
  if (typeof target.setup === 'function') await (target as { setup(): unknown }).setup();
  const listing = listingOf(source);
  return reporting(onProgress, async (report) => {
    const counts = { threads: 0, checkpoints: 0, writes: 0 };
    for await (const threadId of threadIds ?? listing.threadIds()) {
      const addresses = await listing.addresses(threadId);
      if (threadIds && addresses.length === 0)
        throw new CopyError(`the source has no thread ${JSON.stringify(threadId)}; remove it from threadIds`);
      let previous: Checkpoint | undefined;
      // Parents come before their children.
      for (const address of addresses.sort((a, b) => (a.checkpoint_id < b.checkpoint_id ? -1 : 1))) {
        const original = await source.getTuple({ configurable: address });
        if (!original)
          throw new CopyError(`thread ${threadId} was pruned or deleted during the copy; copy it again`);
        previous = await copyCheckpoint({ original, address, previous }, listing, target);
        counts.checkpoints++;
        counts.writes += original.pendingWrites?.length ?? 0;
        report(counts);
      }
      counts.threads++;
      report(counts);
    }
    return counts;
  });
}

async function copyCheckpoint(
  step: { original: CheckpointTuple; address: Address; previous: Checkpoint | undefined },
  listing: Listing,
  target: BaseCheckpointSaver,
): Promise<Checkpoint> {
  const { original, address, previous } = step;
  const config = { configurable: address };
  const existing = await target.getTuple(config);
  if (!existing) {
    const parentId = parentOf(original);
    const parentConfig = { configurable: { ...address, checkpoint_id: parentId } };
    const parent =
      previous?.id === parentId ? previous : parentId ? await target.get(parentConfig) : undefined;
    const [checkpoint, changed] = translate(original.checkpoint, parent, target);
    await target.put(parentConfig, checkpoint, original.metadata!, changed);
  }
  const missing = missingWrites(original, existing);
  const paths = missing.length > 0 ? await listing.taskPaths(address) : undefined;
  const ranks = new Map(
    [...tasksOf(original).keys()].map((id, rank) => [id, String(rank).padStart(10, '0')]),
  );
  for (const [taskId, writes] of missing)
    await target.putWrites(config, writes, taskId, paths?.get(taskId) ?? ranks.get(taskId));
  const copy = existing && missing.length === 0 ? existing : await target.getTuple(config);
  const problem = copy ? difference(original, copy) : 'is missing';
  if (copy && !problem) return copy.checkpoint;
  throw new CopyError(
    `checkpoint ${address.checkpoint_id} of thread ${address.thread_id} ${problem} in the target; ` +
      'delete the thread there, and copy it again',
  );
}

/**
 * Returns the checkpoint with versions for the target, and those that its parent there lacks. PostgreSQL stores one value
 * for each version, but two branches can use the same numbers. For a saver whose own versions have fractions, a new
 * version gets a fraction from the id of its checkpoint.
 */
function translate(
  original: Checkpoint,
  parent: Checkpoint | undefined,
  target: BaseCheckpointSaver,
): [Checkpoint, ChannelVersions] {
  const { channel_values: values, channel_versions: old } = original;
  const hasFractions = !Number.isInteger(target.getNextVersion(undefined));
  const fraction = createHash('sha256').update(original.id).digest().readUInt32BE() / 2 ** 32;
  const whole = (version: unknown): number => Math.floor(Number(version));
  const versions: ChannelVersions = {};
  const changed: ChannelVersions = {};
  for (const [channel, version] of Object.entries(old)) {
    const inherited = parent?.channel_versions[channel];
    // A node can modify a value in place, without a new version.
    const isUnchanged =
      whole(inherited) === whole(version) &&
      (!Object.hasOwn(values, channel) || same(values[channel], parent?.channel_values[channel]));
    if (inherited !== undefined && isUnchanged) versions[channel] = inherited;
    else versions[channel] = changed[channel] = hasFractions ? whole(version) + fraction : version;
  }
  const seen = Object.entries(original.versions_seen).map(([node, read]): [string, ChannelVersions] => [
    node,
    Object.fromEntries(
      Object.entries(read).map(([name, one]) => [name, one === old[name] ? (versions[name] ?? one) : one]),
    ),
  ]);
  return [{ ...original, channel_versions: versions, versions_seen: Object.fromEntries(seen) }, changed];
}

const parentOf = ({ parentConfig }: CheckpointTuple): string | undefined =>
  getCheckpointId(parentConfig ?? {}) || undefined;

function tasksOf(tuple: CheckpointTuple | undefined): Map<string, TaskWrites> {
  const tasks = new Map<string, TaskWrites>();
  for (const [taskId, channel, value] of tuple?.pendingWrites ?? []) {
    const task = tasks.get(taskId) ?? [[], []];
    task[Object.hasOwn(WRITES_IDX_MAP, channel) ? 1 : 0].push([channel, value]);
    tasks.set(taskId, task);
  }
  return tasks;
}

/** Returns the writes that a copy lacks. A task that has advanced further in the target stays as it is. */
function missingWrites(
  original: CheckpointTuple,
  copy: CheckpointTuple | undefined,
): [string, PendingWrite[]][] {
  const copied = tasksOf(copy);
  const sorted = (writes: PendingWrite[] = []): PendingWrite[] =>
    [...writes].sort(([a], [b]) => a.localeCompare(b));
  return [...tasksOf(original)].flatMap(([taskId, groups]) => {
    const present = copied.get(taskId) ?? [[], []];
    if (isAhead(present, groups)) return [];
    const missing = groups.filter((one, at) => one.length > 0 && !same(sorted(one), sorted(present[at])));
    return missing.map((writes): [string, PendingWrite[]] => [taskId, writes]);
  });
}

function isAhead(a: TaskWrites, b: TaskWrites): boolean {
  const resumes = ([, others]: TaskWrites): number =>
    others.flatMap(([channel, value]) => (channel === RESUME ? value : [])).length;
  return (a[0].length - b[0].length || resumes(a) - resumes(b) || a[1].length - b[1].length) > 0;
}

function difference(original: CheckpointTuple, copy: CheckpointTuple): string | undefined {
  if (parentOf(original) && parentOf(original) !== parentOf(copy)) return 'has another parent';
  const { channel_values: values, channel_versions: versions } = original.checkpoint;
  // A channel without a version has its default value, which only some savers store.
  for (const channel of Object.keys(versions))
    if (Object.hasOwn(values, channel) && !same(values[channel], copy.checkpoint.channel_values[channel]))
      return `has another value of ${channel}`;
  return missingWrites(original, copy).length > 0 ? 'lacks writes' : undefined;
}
