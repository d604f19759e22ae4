import { type GroupId, type MemberId, StateError } from '#contracts';
import type { Replica } from '../../group/replica';
import type { Job } from '../../jobs/job';
import type { Clock, Network } from '../../ports';
import { decodeBody, encodeBody } from '../../protocol/json-bodies';
import { PeerKind } from '../../protocol/peer-kinds';
import type { SnapshotPart, SnapshotRecord } from './archive';
import type { LoneGroups } from './lone-groups';
import type { NamedSnapshots, SnapshotObserver } from './named-snapshots';
import type { PartRequest, PartResponse } from './part-messages';
import { awaitsDigest, isReliable } from './snapshot-gaps';

export interface PeerPartsOptions {
  readonly member: MemberId;
  readonly network: Network;
  readonly clock: Clock;
  readonly snapshots: () => NamedSnapshots;
  readonly replica: (group: GroupId) => Replica | undefined;
  /** Returns the nodes that hold a replica of a group, as far as this node knows. */
  readonly holders: (group: GroupId) => readonly MemberId[];
  readonly shardWith: (group: GroupId) => MemberId | undefined;
  readonly lone: Pick<LoneGroups, 'isExposed'>;
  readonly nameOf: (member: MemberId) => string;
  readonly observer: Pick<SnapshotObserver, 'mismatch'>;
  /** A majority of the members has the same part, and this node has another one. */
  readonly onOutvoted: (snapshotId: string, part: SnapshotPart) => void;
}

/** A part that still has to be compared with that of another replica. */
interface Comparison {
  readonly record: SnapshotRecord;
  readonly part: SnapshotPart;
  readonly peer: MemberId;
  readonly untilMs: number;
  /** Shared by the comparisons of a part: the size of a majority, and the other digests that were reported. */
  readonly vote: { readonly majority: number; readonly others: string[] };
}

interface Difference {
  readonly group: GroupId;
  readonly peer: MemberId;
  readonly what: string;
}

const ASK_TIMEOUT_MS = 2_000;
const ASK_AGAIN_MS = 200;
/** A replica that does not respond for this long is skipped; the next snapshot compares it again. */
const COMPARE_FOR_MS = 900_000;

/**
 * Compares the parts of a snapshot between nodes. All replicas take a snapshot at the same log entry, so their digests
 * are equal, or one of the states is wrong. Every node compares its own parts with those of all other members.
 */
export class PeerParts {
  readonly job: Job = {
    name: 'snapshot_comparison',
    isDue: () => this.comparisons.length > 0,
    work: async (pass) => {
      await this.compareAll();
      if (this.comparisons.length > 0) pass.waitFor('other nodes have not reported their parts yet');
    },
  };
  private comparisons: Comparison[] = [];
  /** Replicas that differed in their last comparison. Those that were repaired or removed are dropped. */
  private found: Difference[] = [];

  constructor(private readonly options: PeerPartsOptions) {}

  /** Describes the replicas that differed in their last comparison, for this node's readiness report. */
  get mismatches(): readonly string[] {
    return this.found.map(({ what }) => what);
  }

  /** Responds to a peer with this node's part of a snapshot. */
  answer(body: Uint8Array): Uint8Array {
    const { snapshotId, group } = decodeBody<PartRequest>(body, { snapshotId: 'string', group: 'number' });
    const record = this.options.snapshots().record(snapshotId);
    const part = record?.parts.find((one) => one.group === group);
    const isComing =
      this.options.snapshots().isGathering(snapshotId) || (part !== undefined && awaitsDigest(part));
    const hasEnded = record !== undefined || this.options.snapshots().hasFailed(snapshotId);
    // The peer would take an earlier part for a state that differs from its own.
    const isMissing = part ? part.asOfMs !== undefined || part.isCorrupt === true : hasEnded;
    const isExposed = record !== undefined && this.options.lone.isExposed(record);
    const answer: PartResponse = isMissing
      ? { part: null, isMissing }
      : { part: part ?? null, ...(isComing && { isComing }), ...(isExposed && { isExposed }) };
    return encodeBody(answer);
  }

  /**
   * Returns a group's part once a node that holds the group has it, or `undefined` if all that respond have given it up.
   * Rejects if none writes or reads it for `timeoutMs`.
   */
  async fetch(
    snapshotId: string,
    group: GroupId,
    timeoutMs: number,
    needsDigest = false,
  ): Promise<SnapshotPart | undefined> {
    const { clock, holders } = this.options;
    let deadlineMs = clock.monotonicMs() + timeoutMs;
    while (clock.monotonicMs() < deadlineMs) {
      const responses: PartResponse[] = [];
      for (const peer of holders(group)) {
        const response = await this.ask(peer, snapshotId, group);
        if (response === undefined) continue;
        const { part } = response;
        if (part && !part.isOutvoted && !(needsDigest && awaitsDigest(part))) return part;
        if (response.isComing) deadlineMs = clock.monotonicMs() + timeoutMs;
        responses.push(response);
      }
      if (responses.length > 0 && responses.every(({ isMissing }) => isMissing)) return undefined;
      await new Promise<void>((resolve) => clock.after(ASK_AGAIN_MS, resolve));
    }
    throw new StateError('timeout', `No node has its part of group ${group} yet; it may still complete.`);
  }

  /** Returns the last of these snapshots that suffices in all shards of this node. */
  lastThat(
    suffices: typeof isReliable,
    records: readonly SnapshotRecord[],
  ): Promise<SnapshotRecord | undefined> {
    const candidates = records.filter((record) => suffices(record));
    return this.lastInShards(candidates, ({ part }) => part !== null && suffices({ parts: [part] }));
  }

  /** Returns the last of these snapshots that is reliable in all shards of this node, and exposed in none. */
  lastIndependent(records: readonly SnapshotRecord[]): Promise<SnapshotRecord | undefined> {
    const candidates = records.filter((record) => isReliable(record) && !this.options.lone.isExposed(record));
    return this.lastInShards(
      candidates,
      ({ part, isExposed }) => part !== null && isReliable({ parts: [part] }) && !isExposed,
    );
  }

  /** Schedules the comparison of published parts. Those without a digest are left out. */
  compare(record: SnapshotRecord, parts = record.parts): void {
    const { member, clock } = this.options;
    const untilMs = clock.monotonicMs() + COMPARE_FOR_MS;
    for (const part of parts) {
      if (part.digest === '' || part.isOutvoted || part.revision !== undefined || part.asOfMs !== undefined)
        continue;
      const members = this.membersOf(part.group);
      const vote = { majority: majorityOf(members), others: [] };
      this.found = this.found.filter(({ group, peer }) => group !== part.group || members.has(peer));
      for (const peer of members) {
        if (peer !== member) this.comparisons.push({ record, part, peer, untilMs, vote });
      }
    }
  }

  /**
   * Whether a majority of the members has the same part. Members that will never have one, such as new ones, don't
   * prevent that: without them, it is enough that more parts agree than differ.
   */
  async isConfirmed(snapshotId: string, part: SnapshotPart): Promise<boolean> {
    if (part.digest === '') return false;
    const members = this.membersOf(part.group);
    const peers = [...members].filter((peer) => peer !== this.options.member);
    const asked = await Promise.all(peers.map((peer) => this.ask(peer, snapshotId, part.group)));
    const responses = asked.filter((response) => response !== undefined);
    const others = responses.flatMap(({ part: other }) =>
      other && !awaitsDigest(other) && other.revision === undefined ? [other] : [],
    );
    const agreeing = 1 + others.filter((other) => isSame(other, part)).length;
    const isFinal =
      responses.length + 1 >= majorityOf(members) && !responses.some(({ isComing }) => isComing);
    return agreeing >= majorityOf(members) || (isFinal && agreeing * 2 > others.length + 1);
  }

  private async compareAll(): Promise<void> {
    const due = this.comparisons.splice(0);
    const open = await Promise.all(due.map(async (one) => ((await this.isDone(one)) ? [] : [one])));
    this.comparisons.push(...open.flat());
  }

  private async lastInShards(
    records: readonly SnapshotRecord[],
    accepts: (response: PartResponse) => boolean,
  ): Promise<SnapshotRecord | undefined> {
    for (const record of records.toReversed()) {
      const isAccepted = async (group: GroupId): Promise<boolean> => {
        const shard = this.options.shardWith(group);
        if (shard === undefined) return true;
        return accepts((await this.ask(shard, record.snapshotId, group)) ?? { part: null });
      };
      if ((await Promise.all((record.shardGroups ?? []).map(isAccepted))).every(Boolean)) return record;
    }
    return undefined;
  }

  private async isDone({ record, part, peer, untilMs, vote }: Comparison): Promise<boolean> {
    const { clock, nameOf, observer, onOutvoted } = this.options;
    const { part: other, isComing, isMissing } = (await this.ask(peer, record.snapshotId, part.group)) ?? {};
    if (isMissing) return true;
    if (!other || awaitsDigest(other)) return !isComing && clock.monotonicMs() >= untilMs;
    // A rewritten part is no longer the state of its replica.
    if (other.revision !== undefined) return true;
    this.found = this.found.filter((one) => one.group !== part.group || one.peer !== peer);
    if (isSame(other, part)) return true;
    const what = `the state of group ${part.group} on ${nameOf(peer)} differs from the one here, as of the snapshot ${record.snapshotId}`;
    this.found.push({ group: part.group, peer, what });
    observer.mismatch(what);
    vote.others.push(other.digest);
    if (vote.others.filter((digest) => digest === other.digest).length === vote.majority)
      onOutvoted(record.snapshotId, part);
    return true;
  }

  private membersOf(group: GroupId): ReadonlySet<MemberId> {
    const { voters = [], learners = [] } = this.options.replica(group)?.configuration ?? {};
    return new Set([...voters, ...learners]);
  }

  private async ask(peer: MemberId, snapshotId: string, group: GroupId): Promise<PartResponse | undefined> {
    const question: PartRequest = { snapshotId, group };
    try {
      const body = await this.options.network.request(peer, PeerKind.snapshotPart, encodeBody(question), {
        timeoutMs: ASK_TIMEOUT_MS,
      });
      return JSON.parse(new TextDecoder().decode(body)) as PartResponse;
    } catch {
      return undefined;
    }
  }
}

const majorityOf = (members: ReadonlySet<MemberId>): number => Math.floor(members.size / 2) + 1;

const isSame = (one: SnapshotPart, other: SnapshotPart): boolean =>
  one.digest === other.digest && one.index === other.index;
