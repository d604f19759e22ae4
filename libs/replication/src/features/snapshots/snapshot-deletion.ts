import { type GroupId, type MemberId, StateError } from '#contracts';
import { nodeOf } from '../../cluster/shards';
import type { Driver } from '../../group/driver';
import type { Network } from '../../ports';
import { decodeBody, encodeBody } from '../../protocol/json-bodies';
import { PeerKind } from '../../protocol/peer-kinds';
import type { SnapshotArchive } from './archive';
import type { BackupPort } from './backup-port';
import type { NamedSnapshots, SnapshotObserver } from './named-snapshots';
import type { DeletionRequest, DeletionResponse } from './part-messages';
import type { PeerParts } from './peer-parts';

export interface SnapshotDeletionOptions {
  readonly clusterId: string;
  readonly member: MemberId;
  /** Returns all shards of all nodes that have not been removed. */
  readonly members: () => readonly MemberId[];
  readonly nameOf: (member: MemberId) => string;
  /** Returns the groups that a new snapshot would contain. */
  readonly groups: () => Iterable<GroupId>;
  readonly network: Network;
  readonly driver: Pick<Driver, 'all'>;
  readonly archive: SnapshotArchive;
  readonly snapshots: Pick<NamedSnapshots, 'record' | 'records' | 'published' | 'isGathering' | 'refuse'>;
  readonly peerParts: Pick<PeerParts, 'lastIndependent'>;
  readonly backups: Pick<BackupPort, 'isCurrent'> | undefined;
  readonly observer: Pick<SnapshotObserver, 'changed' | 'warning'>;
}

/** The responses to one request, and the reason of each member without one. */
interface Round {
  readonly responses: Map<MemberId, DeletionResponse>;
  readonly failures: Map<MemberId, string>;
}

const CHECK_TIMEOUT_MS = 5_000;
/** A node first completes the snapshot if it is still writing it. It continues after the request has timed out. */
const DELETE_TIMEOUT_MS = 20_000;
const WRITING_TIMEOUT_MS = 600_000;

/**
 * Deletes one snapshot on all nodes, for an operator. A first round of requests finds out whether anything could replace
 * it, and a second one deletes it. No node stores the request: one that is down keeps the snapshot, and the error names it.
 */
export class SnapshotDeletion {
  private last: Promise<unknown> = Promise.resolve();

  constructor(private readonly options: SnapshotDeletionOptions) {}

  /** One at a time, so that two snapshots don't each count as the replacement of the other. */
  run(snapshotId: string, isConfirmed: boolean): Promise<readonly string[]> {
    const next = this.last.then(() => this.deleteEverywhere(snapshotId, isConfirmed));
    this.last = next.catch(() => undefined);
    return next;
  }

  async answer(body: Uint8Array): Promise<Uint8Array> {
    return encodeBody(await this.handle(decodeBody<DeletionRequest>(body, { snapshotId: 'string' })));
  }

  private async deleteEverywhere(snapshotId: string, isConfirmed: boolean): Promise<readonly string[]> {
    const { member, members } = this.options;
    const checked = await this.ask([...new Set([member, ...members()])], { snapshotId, isCheck: true });
    const holders = [...checked.responses]
      .filter(([, { groups }]) => groups.length > 0)
      .map(([holder]) => holder);
    if (holders.length === 0) {
      if (checked.failures.size > 0) throw this.incomplete(snapshotId, [], checked.failures);
      throw new StateError('not_found', 'No node has a snapshot with this id.');
    }
    if (!isConfirmed) this.expectReplacement([...checked.responses.values()]);
    const deleted = await this.ask([...checked.responses.keys()], { snapshotId });
    const failures = new Map([...checked.failures, ...deleted.failures]);
    const failedNodes = this.nodesOf([...failures.keys()]);
    const nodes = this.nodesOf(holders).filter((node) => !failedNodes.includes(node));
    if (failures.size > 0) throw this.incomplete(snapshotId, nodes, failures);
    return nodes;
  }

  private expectReplacement(responses: readonly DeletionResponse[]): void {
    const inUse = new Set(this.options.groups());
    const replaced = new Set(responses.flatMap(({ replaceable }) => replaceable));
    const stored = responses.flatMap(({ groups }) => groups);
    if (stored.every((group) => replaced.has(group) || !inUse.has(group))) return;
    throw new StateError(
      'conflict',
      'No other complete snapshot or current backup could replace this snapshot. Take another one first, or confirm with confirm=true (in the CLI: --yes).',
    );
  }

  private async ask(members: readonly MemberId[], request: DeletionRequest): Promise<Round> {
    const round: Round = { responses: new Map(), failures: new Map() };
    const askOne = (member: MemberId): Promise<unknown> =>
      this.send(member, request).then(
        (response) => round.responses.set(member, response),
        (error: Error) => round.failures.set(member, error.message),
      );
    await Promise.all(members.map(askOne));
    return round;
  }

  private async send(member: MemberId, request: DeletionRequest): Promise<DeletionResponse> {
    if (member === this.options.member) return this.handle(request);
    const timeoutMs = request.isCheck ? CHECK_TIMEOUT_MS : DELETE_TIMEOUT_MS;
    const body = await this.options.network.request(member, PeerKind.snapshotDeletion, encodeBody(request), {
      timeoutMs,
    });
    return decodeBody<DeletionResponse>(body, { groups: 'object', replaceable: 'object' });
  }

  private async handle({ snapshotId, isCheck }: DeletionRequest): Promise<DeletionResponse> {
    const { snapshots, peerParts, backups, clusterId } = this.options;
    if (!isCheck) await this.deleteHere(snapshotId);
    const record = snapshots.record(snapshotId);
    const held = [...this.options.driver.all()].map(({ group }) => group);
    const stored = record?.parts.map(({ group }) => group) ?? [];
    // A snapshot from before a restore doesn't replace one of the restored cluster.
    const others = snapshots
      .records()
      .filter((other) => other !== record && [clusterId, record?.clusterId].includes(other.clusterId));
    const { parts = [] } = (await peerParts.lastIndependent(others)) ?? {};
    return {
      groups: snapshots.isGathering(snapshotId) ? held : stored,
      replaceable: [...parts.map(({ group }) => group), ...held.filter((group) => backups?.isCurrent(group))],
    };
  }

  private async deleteHere(snapshotId: string): Promise<void> {
    const { snapshots, archive, driver, observer } = this.options;
    // A snapshot that fails is gone too, and its failure has been logged.
    while (snapshots.isGathering(snapshotId))
      await snapshots.published(snapshotId, WRITING_TIMEOUT_MS).catch(() => undefined);
    snapshots.refuse(snapshotId);
    const isStored = snapshots.record(snapshotId) !== undefined;
    await archive.retain((record) => record.snapshotId !== snapshotId);
    if (isStored)
      observer.changed(`deleted the snapshot ${snapshotId}: an operator has requested it`, { snapshotId });
    // Otherwise a start after a crash could apply the snapshot's entries again.
    await Promise.all([...driver.all()].map((replica) => replica.flush())).catch((error: unknown) =>
      observer.warning(
        'a state was not flushed; after a crash, the deleted snapshot may return',
        error as Error,
      ),
    );
  }

  private nodesOf(members: readonly MemberId[]): readonly string[] {
    return [...new Set(members.map((member) => nodeOf(this.options.nameOf(member))))].sort();
  }

  private incomplete(snapshotId: string, nodes: readonly string[], failures: Round['failures']): StateError {
    const reasons = [...failures].map(([member, reason]) => `${this.options.nameOf(member)} (${reason})`);
    const done = nodes.length > 0 ? `It was deleted on ${nodes.join(', ')}. ` : '';
    return new StateError(
      'not_ready',
      `The snapshot may remain on ${reasons.join(', ')}. ${done}Repeat the request when all nodes are up, and none runs release 0.4 or an earlier one.`,
      { snapshot_id: snapshotId },
    );
  }
}
