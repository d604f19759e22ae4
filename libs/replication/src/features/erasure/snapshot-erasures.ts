import { EntryKind, type GivenUp, type GroupId, type LogIndex, type MemberId, StateError } from '#contracts';
import {
  awaitsSnapshots,
  type ErasureMark,
  type ErasureSelection,
  hasMatchingWrite,
  readMarks,
  readNamespace,
  readPendingErasure,
} from '#state-machine';
import type { RegionPolicy } from '../../cluster/region-policy';
import type { Driver } from '../../group/driver';
import type { Jobs } from '../../jobs/jobs';
import type { Pass } from '../../jobs/pass';
import type { ScheduledJob } from '../../jobs/scheduled-job';
import { keyOfGroup } from '../../jobs/subjects';
import type { LogStore, Network } from '../../ports';
import { decodeBody, encodeBody } from '../../protocol/json-bodies';
import { PeerKind } from '../../protocol/peer-kinds';
import type { ErasureSource, Omission } from '../snapshots/part-rewrite';
import type { FilterRequest, FilterResponse, RewriteRequest, RewriteResponse } from './erasure-messages';

export interface SnapshotErasuresOptions {
  readonly member: MemberId;
  readonly driver: Driver;
  readonly log: LogStore;
  readonly network: Network;
  readonly regionPolicy: RegionPolicy;
  /** Whether all replicas of this node are open. */
  readonly isOpened: () => boolean;
  readonly remove: (omissions: readonly Omission[]) => Promise<readonly GivenUp[]>;
  readonly jobs: Jobs;
}

/** The work for one request of a group's leader. */
interface Rewrite {
  readonly key: string;
  /** The first one: later ones have higher indexes, which a busy replica might never reach. */
  readonly request: RewriteRequest;
  leader: MemberId;
  /** Whether the leader has repeated its request since the last attempt began. */
  isRequested: boolean;
  result?: RewriteResponse;
}

const TIMEOUT_MS = 2_000;
const RETRY_MS = 5_000;
const FILTERS_AT_ONCE = 32;
const MARKS_PER_PAGE = 2_048;
const LOG_PAGE_BYTES = 262_144;

/**
 * Erases objects from the named snapshots of every node. Snapshots can have versions that the state no longer has, and
 * can be on nodes without a replica, so a node reads the filters and marks from the leader. They are never stored here.
 *
 * Results are only kept in memory: a restart can move parts between shards, so the leader's next request starts again.
 */
export class SnapshotErasures {
  private readonly rewrites = new Map<GroupId, Rewrite>();
  private readonly job: ScheduledJob<Rewrite>;

  constructor(private readonly options: SnapshotErasuresOptions) {
    this.job = options.jobs.add({
      name: 'erasure_snapshots',
      subjects: () => this.rewrites.values(),
      keyOf: ({ request }) => keyOfGroup(request.group),
      holds: (rewrite) => this.rewrites.get(rewrite.request.group) === rewrite,
      isDue: ({ isRequested, result, request }) => isRequested && !result && this.hasCaughtUp(request),
      work: (pass, rewrite) => this.run(pass, rewrite),
      retryMs: RETRY_MS,
    });
  }

  /** Starts the work on a node. Resolves with its result, or `undefined` until it is done. */
  async request(member: MemberId, request: RewriteRequest): Promise<RewriteResponse | undefined> {
    const body = await this.send(member, PeerKind.rewriteSnapshots, encodeBody(request)).catch(
      () => undefined,
    );
    const response = body && decodeBody<RewriteResponse>(body, {});
    return response?.givenUp && response;
  }

  answerRewrite(leader: MemberId, body: Uint8Array): Uint8Array {
    const request = decodeBody<RewriteRequest>(body, {
      group: 'number',
      index: 'number',
      namespaces: 'object',
    });
    const key = JSON.stringify(request.namespaces);
    const known = this.rewrites.get(request.group);
    const rewrite = known?.key === key ? known : { key, request, leader, isRequested: true };
    this.rewrites.set(request.group, rewrite);
    rewrite.leader = leader;
    rewrite.isRequested = true;
    this.job.wake(rewrite);
    return encodeBody(rewrite.result ?? {});
  }

  answerFilter(from: MemberId, body: Uint8Array): Uint8Array {
    const { group, ns, id, after } = decodeBody<FilterRequest>(body, {
      group: 'number',
      ns: 'string',
      id: 'number',
    });
    const store = this.options.regionPolicy.allows(group, from)
      ? this.options.driver.get(group)?.store
      : undefined;
    const number = store && readNamespace(store, ns)?.number;
    const erasure = store && number !== undefined && readPendingErasure(store, number, id);
    if (!erasure || !awaitsSnapshots(erasure))
      throw new StateError('not_ready', 'This node has no such erasure.');
    const response: FilterResponse =
      after === undefined
        ? { filter: erasure.filter ?? {}, marks: [] }
        : { filter: {}, marks: readMarks(store, number, after, MARKS_PER_PAGE) };
    return encodeBody(response);
  }

  /** A replica that is behind may still take a snapshot with the data. */
  private hasCaughtUp({ group, index, namespaces }: RewriteRequest): boolean {
    const { driver, isOpened } = this.options;
    const hasLeft = (ns: string, earlier: GroupId): boolean => {
      const replica = driver.get(earlier);
      return !replica?.ownership.mayRead(ns) || readNamespace(replica.store, ns) === undefined;
    };
    const haveLeft = namespaces.every(({ ns, groups }) =>
      groups.every((one) => one === group || hasLeft(ns, one)),
    );
    return isOpened() && haveLeft && (driver.get(group)?.applied ?? index) >= index;
  }

  private async run(pass: Pass, rewrite: Rewrite): Promise<void> {
    const { remove, regionPolicy, member } = this.options;
    const { group, index, namespaces } = rewrite.request;
    const scopeOf = (ns: string, ids: readonly number[], isRemoval?: boolean): Omission['of'] =>
      isRemoval ? 'data' : this.sourceOf(rewrite, { group, ns }, ids);
    const omissions = namespaces.map(({ ns, ids, groups, isRemoval }): Omission => ({
      ns,
      // The filter must not leave the regions of a pin, and no row of the namespace belongs outside of them.
      of: regionPolicy.allows(group, member) ? scopeOf(ns, ids, isRemoval) : 'namespace',
      // A later part has only the removal itself, or a new namespace of that name.
      mayBeIn: (part) =>
        isRemoval && part.group === group ? part.index <= index : groups.includes(part.group),
    }));
    rewrite.isRequested = false;
    const inLog: string[] = [];
    for (const { ns, ids, logs = [] } of regionPolicy.allows(group, member) ? namespaces : [])
      for (const one of logs)
        if (await this.isInLog(pass, one, ns, this.sourceOf(rewrite, { group, ns }, ids))) inLog.push(ns);
    rewrite.result = { givenUp: await remove(omissions), inLog };
  }

  /** Each node reads its own log, because nodes keep different parts of it. */
  private async isInLog(pass: Pass, group: GroupId, ns: string, source: ErasureSource): Promise<boolean> {
    const { log } = this.options;
    const filters = (await source.selections()).map(({ filter }) => filter);
    const end = log.state(group)?.lastIndex ?? 0;
    for (let next = 0; ; await pass.nextTurn()) {
      const { floorIndex = 0, lastIndex = 0 } = log.state(group) ?? {};
      const [low, last] = [Math.max(next, floorIndex + 1), Math.min(end, lastIndex)];
      if (low > last) return false;
      for (const { index, kind, data } of log.entries(
        group,
        low as LogIndex,
        (last + 1) as LogIndex,
        LOG_PAGE_BYTES,
      )) {
        if (kind === EntryKind.normal && data.length > 0 && hasMatchingWrite(data, ns, filters)) return true;
        next = index + 1;
      }
    }
  }

  private sourceOf(
    rewrite: Rewrite,
    place: Pick<FilterRequest, 'group' | 'ns'>,
    ids: readonly number[],
  ): ErasureSource {
    const read = async (request: FilterRequest): Promise<FilterResponse> =>
      decodeBody<FilterResponse>(
        await this.send(rewrite.leader, PeerKind.erasureFilter, encodeBody(request)),
        {
          filter: 'object',
          marks: 'object',
        },
      );
    const readSelection = async (id: number): Promise<ErasureSelection> => ({
      id,
      filter: (await read({ ...place, id })).filter,
    });
    const selections: ErasureSelection[] = [];
    return {
      selections: async (): Promise<readonly ErasureSelection[]> => {
        for (let at = selections.length; at < ids.length; at += FILTERS_AT_ONCE)
          selections.push(...(await Promise.all(ids.slice(at, at + FILTERS_AT_ONCE).map(readSelection))));
        return selections;
      },
      marks: async (after): Promise<readonly ErasureMark[]> =>
        (await read({ ...place, id: ids[0] ?? 0, after })).marks,
    };
  }

  private async send(to: MemberId, kind: PeerKind, body: Uint8Array): Promise<Uint8Array> {
    const { member, network } = this.options;
    if (to !== member) return network.request(to, kind, body, { timeoutMs: TIMEOUT_MS, lane: 'bulk' });
    return kind === PeerKind.rewriteSnapshots
      ? this.answerRewrite(member, body)
      : this.answerFilter(member, body);
  }
}
