import { type GroupId, type MemberId, StateError } from '#contracts';
import type { Replica } from '../../group/replica';
import type { Clock, Network } from '../../ports';
import { decodeBody, encodeBody } from '../../protocol/json-bodies';
import { PeerKind } from '../../protocol/peer-kinds';
import type { SnapshotPart, SnapshotRecord } from './archive';
import type { NamedSnapshots, SnapshotObserver } from './named-snapshots';
import type { PartRequest, PartResponse } from './part-messages';

export interface PartExchangeOptions {
  readonly member: MemberId;
  readonly network: Network;
  readonly clock: Clock;
  readonly snapshots: () => NamedSnapshots;
  readonly replica: (group: GroupId) => Replica | undefined;
  /** Returns the nodes that hold a replica of a group, as far as this node knows. */
  readonly holders: (group: GroupId) => readonly MemberId[];
  readonly nameOf: (member: MemberId) => string;
  readonly observer: Pick<SnapshotObserver, 'mismatch'>;
}

/** A part that still has to be compared with that of another replica. */
interface Comparison {
  readonly record: SnapshotRecord;
  readonly part: SnapshotPart;
  readonly peer: MemberId;
  readonly untilMs: number;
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
export class PartExchange {
  private comparisons: Comparison[] = [];
  /** Replicas that differed in their last comparison. Those that were repaired or removed are dropped. */
  private found: Difference[] = [];
  private busy = false;

  constructor(private readonly options: PartExchangeOptions) {}

  /** Describes the replicas that differed in their last comparison, for this node's readiness report. */
  get mismatches(): readonly string[] {
    return this.found.map(({ what }) => what);
  }

  /** Responds to a peer with this node's part of a snapshot. */
  answer(body: Uint8Array): Uint8Array {
    const { snapshotId, group } = decodeBody<PartRequest>(body, { snapshotId: 'string', group: 'number' });
    const part = this.options
      .snapshots()
      .record(snapshotId)
      ?.parts.find((one) => one.group === group);
    const answer: PartResponse = { part: part ?? null };
    return encodeBody(answer);
  }

  /** Returns a group's part once a node that holds the group has it. Rejects with `timeout`. */
  async fetch(snapshotId: string, group: GroupId, timeoutMs: number): Promise<SnapshotPart> {
    const { clock, holders } = this.options;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    while (clock.monotonicMs() < deadlineMs) {
      for (const peer of holders(group)) {
        const part = await this.ask(peer, snapshotId, group);
        if (part !== undefined) return part;
      }
      await new Promise<void>((resolve) => clock.after(ASK_AGAIN_MS, resolve));
    }
    throw new StateError('timeout', `No node has its part of group ${group} yet; it may still complete.`);
  }

  /** Schedules the comparison of a snapshot that was published here. */
  compare(record: SnapshotRecord): void {
    const { replica, member, clock } = this.options;
    const untilMs = clock.monotonicMs() + COMPARE_FOR_MS;
    for (const part of record.parts) {
      const conf = replica(part.group)?.configuration;
      const members = new Set([...(conf?.voters ?? []), ...(conf?.learners ?? [])]);
      this.found = this.found.filter(({ group, peer }) => group !== part.group || members.has(peer));
      for (const peer of members) {
        if (peer !== member) this.comparisons.push({ record, part, peer, untilMs });
      }
    }
  }

  /** Sends the outstanding requests; called periodically. */
  async tick(): Promise<void> {
    if (this.busy || this.comparisons.length === 0) return;
    this.busy = true;
    const now = this.comparisons.splice(0);
    try {
      const open = await Promise.all(now.map(async (one) => ((await this.isDone(one)) ? [] : [one])));
      this.comparisons.push(...open.flat());
    } finally {
      this.busy = false;
    }
  }

  private async isDone({ record, part, peer, untilMs }: Comparison): Promise<boolean> {
    const { clock, nameOf, observer } = this.options;
    const other = await this.ask(peer, record.snapshotId, part.group);
    if (other === undefined) return clock.monotonicMs() >= untilMs;
    // A rewritten part is no longer the state of its replica.
    if (other.revision !== undefined) return true;
    this.found = this.found.filter((one) => one.group !== part.group || one.peer !== peer);
    if (other.digest === part.digest && other.index === part.index) return true;
    const what = `the state of group ${part.group} on ${nameOf(peer)} differs from the one here, as of the snapshot ${record.snapshotId}`;
    this.found.push({ group: part.group, peer, what });
    observer.mismatch(what);
    return true;
  }

  private async ask(peer: MemberId, snapshotId: string, group: GroupId): Promise<SnapshotPart | undefined> {
    const question: PartRequest = { snapshotId, group };
    try {
      const body = await this.options.network.request(peer, PeerKind.snapshotPart, encodeBody(question), {
        timeoutMs: ASK_TIMEOUT_MS,
      });
      return (JSON.parse(new TextDecoder().decode(body)) as PartResponse).part ?? undefined;
    } catch {
      return undefined;
    }
  }
}
