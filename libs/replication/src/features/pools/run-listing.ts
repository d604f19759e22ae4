import {
  type FoundRun,
  type GroupId,
  LIMITS,
  type NamespacePattern,
  RUN_IDS,
  type RunFilter,
  type RunPlace,
  type StateError,
} from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import type { ReadOptions } from '../../protocol/reads';
import { GroupFailures } from './group-failures';
import type { PoolGroups } from './pool-groups';

/** A page ends early after this many reads of each group, which can have skipped the runs of other patterns and agents. */
const MAX_ROUNDS = 25;
/** The runs that are read at the same time. */
const PARALLEL_RUNS = 16;

/** A place in the order of all groups: the time, the group, and the rest of the place in that group. */
export type ListPlace = readonly number[];

export interface RunQuery extends RunFilter {
  readonly patterns: readonly NamespacePattern[];
  readonly before?: ListPlace | undefined;
  readonly limit: number;
}

/** The objects of runs, the one that changed last first. One may have changed again since it was found. */
export interface RunPage {
  readonly objects: readonly Uint8Array[];
  readonly next?: ListPlace | undefined;
  /** The groups whose runs are missing. */
  readonly failures: ReadonlyMap<GroupId, StateError>;
}

interface Found {
  readonly runs: readonly (FoundRun & { readonly listed: ListPlace })[];
  readonly next: ListPlace | undefined;
}

/** Lists the runs of many namespaces. It merges the indexes of their groups first, and reads only the runs of the page. */
export class RunListing {
  constructor(
    private readonly context: Pick<NodeContext, 'router' | 'routing'>,
    private readonly groups: PoolGroups,
  ) {}

  async list(query: RunQuery, options: ReadOptions): Promise<RunPage> {
    const unread = new GroupFailures();
    const { runs, next } = await this.find(query, options, unread);
    const failures = unread.errors;
    const objects: Uint8Array[] = [];
    let bytes = 0;
    for (let at = 0; at < runs.length; at += PARALLEL_RUNS) {
      const batch = runs.slice(at, at + PARALLEL_RUNS);
      const read = await Promise.all(batch.map((run) => this.objectOf(run, options)));
      for (const [index, json] of read.entries()) {
        if (bytes >= LIMITS.pageBytes) return { objects, next: runs[at + index - 1]?.listed, failures };
        if (json) objects.push(json);
        bytes += json?.length ?? 0;
      }
    }
    return { objects, next, failures };
  }

  private async objectOf({ ns, id }: FoundRun, options: ReadOptions): Promise<Uint8Array | undefined> {
    const { outcome } = await this.context.router.read({ kind: 'get', ns, id: RUN_IDS.run + id }, options);
    return outcome.kind === 'object' ? outcome.json : undefined;
  }

  private async find(query: RunQuery, options: ReadOptions, unread: GroupFailures): Promise<Found> {
    const { routing } = this.context;
    // During a move, two groups have the same run.
    const runs = new Map<string, Found['runs'][number]>();
    let next = query.before;
    for (let round = 1; round <= MAX_ROUNDS; round++) {
      const { changes } = routing;
      const found = await this.findInAll(
        { ...query, before: next, limit: query.limit - runs.size },
        options,
        unread,
      );
      // A namespace may have moved from a group that was read later to one that was read earlier.
      if (routing.changes !== changes && round < MAX_ROUNDS / 5) continue;
      for (const run of found.runs) {
        const key = `${run.ns}\n${run.id}`;
        if (routing.mayServe(run.ns) && !runs.has(key)) runs.set(key, run);
      }
      next = found.next;
      if (next === undefined || runs.size >= query.limit) break;
    }
    return { runs: [...runs.values()], next };
  }

  private async findInAll(query: RunQuery, options: ReadOptions, unread: GroupFailures): Promise<Found> {
    const leads = this.groups.current(query.patterns);
    const pages = await unread.ofAvailable(leads.keys(), (group) =>
      this.findIn(group, leads.get(group) as string, query, options),
    );
    // The merged list is complete only down to the first place at which a group has stopped.
    const [end] = pages.flatMap(({ next }) => (next ? [next] : [])).sort(newestFirst);
    const runs = pages
      .flatMap((page) => page.runs)
      .filter(({ listed }) => !end || newestFirst(listed, end) <= 0)
      .sort((left, right) => newestFirst(left.listed, right.listed));
    const { limit } = query;
    return { runs: runs.slice(0, limit), next: runs.length > limit ? runs[limit - 1]?.listed : end };
  }

  private async findIn(group: GroupId, ns: string, query: RunQuery, options: ReadOptions): Promise<Found> {
    const before = query.before && placeIn(group, query.before);
    const { outcome } = await this.context.router.read({ ...query, kind: 'runs', ns, before }, options);
    if (outcome.kind !== 'runs') throw new Error(`expected runs, got ${outcome.kind}`);
    const listed = ([ms = 0, ...rest]: RunPlace): ListPlace => [ms, group, ...rest];
    return {
      runs: outcome.found.map((run) => ({ ...run, listed: listed(run.place) })),
      next: outcome.through && listed(outcome.through),
    };
  }
}

/** Within one millisecond, the groups with lower ids come later. */
function placeIn(group: GroupId, [ms = 0, other = 0, ...rest]: ListPlace): RunPlace {
  if (group === other) return [ms, ...rest];
  return [group < other ? ms + 1 : ms];
}

function newestFirst(left: ListPlace, right: ListPlace): number {
  const at = left.findIndex((number, index) => number !== right[index]);
  return at < 0 ? 0 : (right[at] ?? 0) - (left[at] ?? 0);
}
