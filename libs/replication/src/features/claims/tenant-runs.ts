import { compareBytes } from '#codec';
import { LIMITS } from '#contracts';
import {
  abandonedQueues,
  candidateOf,
  countAbandoned,
  countRunning,
  type FreeObject,
  type FreeQueue,
  freeQueuesFrom,
  isRewinding,
  nameOfNumber,
  readApplied,
  readRules,
  Rules,
} from '#state-machine';
import type { Replica } from '../../group/replica';

export type DueQueue = Omit<FreeQueue, 'key'>;

export const compareAge = (left: DueQueue, right: DueQueue): number =>
  left.dueMs - right.dueMs || left.createdSeq - right.createdSeq;

/**
 * The free queues of one namespace, as its leader sees them. Only the first one of each agent is in memory.
 *
 * Invariant: no free queue of an agent precedes its entry in `fronts`. A search begins there, because RocksDB would have to
 * skip the deleted rows of all earlier claims.
 */
export class TenantRuns {
  /** `undefined` while the rows have no name, as in the draft of a fork. */
  name: string | undefined;
  private readonly fronts = new Map<string, FreeQueue>();
  /** The agents whose front was deleted. */
  private readonly stale = new Set<string>();
  /** The queues that are being claimed. */
  private readonly taken = new Set<string>();
  private isServed = false;
  private maxRunning: number | undefined;
  private running: number | undefined;
  /** The running runs whose workers have died. They have no place under the limit, and are counted only there. */
  private abandonedCount: number | undefined;
  /** Under older rules, those runs keep their places, so at the limit only their queues can be claimed. */
  private abandoned: readonly DueQueue[] | undefined;

  constructor(
    private readonly replica: Replica,
    readonly number: number,
    private readonly maxRunningOf: (ns: string) => number | undefined,
  ) {}

  get isEmpty(): boolean {
    return this.fronts.size + this.taken.size === 0;
  }

  /** The agents that have a free queue. */
  get agents(): readonly string[] {
    return [...this.fronts.keys()];
  }

  get isLimited(): boolean {
    return this.maxRunning !== undefined;
  }

  /** Whether it can offer more runs without a write to its rows, for example after a change of its settings. */
  get isHeldBack(): boolean {
    return !this.isServed || this.room <= 0;
  }

  private get room(): number {
    const { maxRunning = Infinity, running = 0, abandonedCount = 0, taken } = this;
    return maxRunning - running + abandonedCount - taken.size;
  }

  add(queue: FreeQueue): void {
    const front = this.fronts.get(queue.agent);
    if (!front || compareBytes(queue.key, front.key) < 0) this.fronts.set(queue.agent, queue);
    this.abandoned = undefined;
    this.abandonedCount = undefined;
  }

  remove({ agent, key }: FreeQueue): void {
    const front = this.fronts.get(agent);
    if (front && compareBytes(key, front.key) === 0) this.stale.add(agent);
    this.abandonedCount = undefined;
  }

  /** The number of its running runs may have changed. */
  recount(): void {
    this.running = undefined;
    this.abandonedCount = undefined;
  }

  /** Reads the parts of the state that have changed. Must precede {@link oldest} and {@link take}. */
  refresh(): void {
    const { reader, proposals } = this.replica;
    for (const agent of this.stale) {
      const [first] = freeQueuesFrom(reader, this.fronts.get(agent) as FreeQueue);
      if (first) this.fronts.set(agent, first);
      else this.fronts.delete(agent);
    }
    this.stale.clear();
    const name = (this.name = nameOfNumber(reader, this.number));
    this.isServed = name !== undefined && proposals.accepts(name) && !isRewinding(reader, name);
    this.maxRunning = name === undefined ? undefined : this.maxRunningOf(name);
    if (this.isLimited) this.running ??= countRunning(reader, this.number);
  }

  /** A run whose worker has died is still `running`, but must keep no run from starting. */
  findAbandoned(): void {
    const { reader } = this.replica;
    if (!this.isServed || this.room > 0) return;
    if (readRules(reader) >= Rules.runErrors) this.abandonedCount ??= countAbandoned(reader, this.number);
    else this.abandoned ??= abandonedQueues(reader, this.number, readApplied(reader).lastTsMs);
  }

  /** Returns the queue of these agents that a claim would get first. */
  oldest(agents: Iterable<string>): DueQueue | undefined {
    return this.firstOf(agents, 1)[0];
  }

  /** Reserves the oldest queues of these agents, up to the first one that is younger than `rival`. */
  take(
    agents: readonly string[],
    limit: number,
    rival: DueQueue | undefined,
  ): readonly (FreeObject & DueQueue)[] {
    const { reader } = this.replica;
    const { lastTsMs } = readApplied(reader);
    const found: (FreeObject & DueQueue)[] = [];
    let bytes = 0;
    for (const queue of this.firstOf(agents, limit)) {
      if (rival && compareAge(rival, queue) < 0) break;
      const candidate = candidateOf(reader, queue, lastTsMs);
      if (!candidate) continue;
      // All runs of a claim must fit into one response.
      bytes += candidate.jsonBytes;
      if (found.length > 0 && bytes > LIMITS.pageBytes) break;
      found.push({ ...queue, ...candidate });
    }
    for (const { id } of found) this.taken.add(id);
    return found;
  }

  release(queues: readonly FreeObject[]): void {
    for (const { id } of queues) this.taken.delete(id);
    this.abandonedCount = undefined;
    const ids = new Set(queues.map(({ id }) => id));
    if (this.abandoned?.some(({ id }) => ids.has(id))) this.abandoned = undefined;
  }

  private firstOf(agents: Iterable<string>, limit: number): readonly DueQueue[] {
    if (!this.isServed) return [];
    const { room, abandoned = [], taken } = this;
    const count = room > 0 ? Math.min(limit, room) : limit;
    const queues = [...agents].flatMap((agent) =>
      room > 0
        ? this.dueQueues(agent, count)
        : abandoned.filter((queue) => queue.agent === agent && !taken.has(queue.id)),
    );
    return queues.sort(compareAge).slice(0, count);
  }

  private dueQueues(agent: string, limit: number): readonly DueQueue[] {
    const { reader } = this.replica;
    const { lastTsMs } = readApplied(reader);
    const front = this.fronts.get(agent);
    if (!front || front.dueMs > lastTsMs) return [];
    if (limit === 1 && !this.taken.has(front.id)) return [front];
    const queues: DueQueue[] = [];
    for (const queue of freeQueuesFrom(reader, front)) {
      if (queue.dueMs > lastTsMs) break;
      if (!this.taken.has(queue.id) && queues.push(queue) === limit) break;
    }
    return queues;
  }
}
