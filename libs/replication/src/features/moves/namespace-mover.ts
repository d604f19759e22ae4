import {
  type Command,
  type CommandOutcome,
  commitSeq,
  type CommitSeq,
  type GroupId,
  logIndex,
  NO_MEMBER,
  type OwnershipState,
  type RowPlace,
  StateError,
} from '#contracts';
import { firstRowFrom, readNamespace, wasWritten } from '#state-machine';
import type { Versioned } from '../../cluster/directory';
import type { NamespaceDocument, Scrubbing } from '../../cluster/documents';
import {
  confinedToPin,
  isScrubbedIn,
  joinGivenUp,
  scrubbingKey,
  withGroup,
  withoutGroup,
  withScrubbing,
} from '../../cluster/earlier-groups';
import { expectedMembers } from '../../cluster/expected-members';
import { hasLostQuorum, isAbandoned } from '../../cluster/groups-in-use';
import type { MetaWriter } from '../../cluster/meta-writer';
import { isNoRoom } from '../../disk/no-room';
import type { Replica } from '../../group/replica';
import type { Forwarding } from '../../peers/forwarding';
import { LIVE_MOVES_LEVEL } from '../../protocol/levels';
import type { NodeStatus } from '../../protocol/node-status';
import type { MoveRoom } from './move-room';
import { NamespaceCopy } from './namespace-copy';
import type { RowClientOptions } from './row-client';

export interface NamespaceMoverOptions extends RowClientOptions {
  readonly writer: MetaWriter;
  readonly forwarding: Pick<Forwarding, 'submit'>;
  readonly room: MoveRoom;
  /** Returns the status of all nodes that respond. */
  readonly gather: () => Promise<readonly NodeStatus[]>;
  readonly onWarning: (what: string, error: Error) => void;
}

const STEP_TIMEOUT_MS = 10_000;
/** Maximum number of rows that one command removes, so that applying it never blocks for long. */
const ROWS_PER_DROP = 512;

/**
 * Moves namespaces to the groups in their documents. The leader of the new group carries out the move:
 *
 * 1. the namespace becomes `loading` in the new group, after rows that an earlier stay left there were erased, and
 *    room for it was reserved on the disks of all members;
 * 2. its rows are copied into the new group's log while clients write, then the rows written in the meantime;
 * 3. it becomes `frozen` in the old group: reads continue, writes wait, and its history has a last position;
 * 4. the few remaining rows are copied; every page was read back and had the same digest;
 * 5. it becomes `released` in the old group, so that no client reads outdated rows there;
 * 6. it becomes `owned` in the new group, where positions continue above all those of the old one;
 * 7. its document records the new group, and that the old one must erase it: the leader there removes the rows, and
 *    the nodes that a region pin excludes erase them from their disks.
 *
 * All progress is in the document and in the states of the two groups, so a new leader continues from there.
 */
export class NamespaceMover {
  private readonly busy = new Set<string>();

  constructor(private readonly options: NamespaceMoverOptions) {}

  /** Starts the work that the current documents require of this node. */
  tick(): void {
    this.options.room.tick();
    for (const document of this.options.directory.unsettled()) {
      if (this.busy.has(document.ns)) continue;
      const work = this.workOn(document);
      if (work === undefined) continue;
      this.busy.add(document.ns);
      void work()
        .catch((error: unknown) => {
          // Leadership or the document has changed, or a node did not respond: the next step starts from the new state.
          if (!(error instanceof StateError))
            this.options.onWarning(
              'moving a namespace failed; retrying',
              error instanceof Error ? error : new Error(String(error)),
            );
        })
        .finally(() => this.busy.delete(document.ns));
    }
  }

  /**
   * Cancels a move in the log of the group that the namespace is leaving, which serves it again. That is the same log
   * in which the move would take it away, so only one of the two happens. Works while the target can't be reached.
   *
   * Resolves with the document to write. Rejects with `conflict` if the move has gone too far.
   */
  async cancel(document: Versioned<NamespaceDocument>): Promise<Versioned<NamespaceDocument>> {
    const { ns, group, movingTo, erasing } = document;
    if (this.options.directory.commandLevel < LIVE_MOVES_LEVEL) {
      const detail = 'A move can be cancelled once all nodes run this version: upgrade the others first.';
      throw new StateError('not_ready', detail, { retry_after: 60 });
    }
    const generation = cancelledAt(document);
    await this.decide(group, { ns, generation, state: 'owned', seqFloor: NO_FLOOR }).catch(
      (error: unknown) => {
        if (!(error instanceof StateError) || error.code !== 'conflict') throw error;
        const detail =
          'The namespace has been handed over to its new placement; try again when it has arrived.';
        throw new StateError('conflict', detail, { retry_after: 1 });
      },
    );
    const left = movingTo === undefined ? [] : [movingTo];
    return { ...document, generation, movingTo: undefined, erasing: [...new Set([...erasing, ...left])] };
  }

  private workOn(document: Versioned<NamespaceDocument>): (() => Promise<void>) | undefined {
    const { ns, group, movingTo, erasing, scrubbing } = document;
    if (movingTo !== undefined) {
      const known = this.ledReplica(group)?.ownership.get(ns);
      // The move was cancelled, but the node that did it crashed before it changed the document. It starts over.
      if (known?.state === 'owned' && known.generation > document.generation)
        return () => this.options.writer.writeNamespace({ ...document, generation: known.generation });
      const target = this.ledReplica(movingTo);
      if (target !== undefined) return () => this.moveIn(document, target);
    }
    const left = erasing.map((one) => this.ledReplica(one)).find((replica) => replica !== undefined);
    if (left !== undefined) return () => this.erase(document, left);
    for (const one of scrubbing) {
      const replica = this.ledReplica(one.group);
      if (replica === undefined) continue;
      if (one.index > 0) return () => this.finish(document, one, replica);
      const chosen = scrubbing.with(scrubbing.indexOf(one), { ...one, index: replica.applied });
      return () => this.options.writer.writeNamespace({ ...document, scrubbing: chosen });
    }
    if (!this.options.writer.leads) return undefined;
    const lost = [...erasing, ...scrubbing.map((one) => one.group)].find((one) => this.isLost(one));
    return lost === undefined ? undefined : () => this.abandon(document, lost);
  }

  /** Whether a group can't erase anything any more: most of its voters were removed, or it was ended. */
  private isLost(group: GroupId): boolean {
    const { directory } = this.options;
    const document = directory.groups.get(group);
    if (document === undefined) return false;
    return hasLostQuorum(document, directory.nodes) || isAbandoned(document, directory);
  }

  /** Returns this node's replica of a group if it leads the group and has applied all earlier entries. */
  private ledReplica(group: GroupId): Replica | undefined {
    const replica = this.options.driver.get(group);
    const isForming = this.options.directory.groups.get(group)?.forming ?? true;
    return replica?.isReadyLeader === true && !isForming ? replica : undefined;
  }

  private async moveIn(document: Versioned<NamespaceDocument>, target: Replica): Promise<void> {
    const { ns, group } = document;
    const generation = document.generation + 1;
    const known = target.ownership.get(ns);
    if (known?.state !== 'owned' || known.generation !== generation) {
      const { term } = target.status();
      const isWanted = (): boolean => {
        const now = this.options.directory.namespaces.get(ns);
        return now?.movingTo === target.group && now.generation === document.generation;
      };
      const sources = (await this.options.gather()).flatMap(({ replicas }) =>
        replicas.filter((one) => one.group === group),
      );
      // Without a leader, the old group couldn't freeze the namespace, and the copy would be in vain.
      if (sources.every(({ leader }) => leader === NO_MEMBER)) return;
      const timeMs = Math.max(0, ...sources.map((one) => one.timeMs ?? 0));
      const copy = new NamespaceCopy(this.options, { ns, group, generation, target, term, timeMs, isWanted });
      await this.copyWithinRoom(document, target, copy);
      // Watchers have been sent positions of the old group for as long as it served the namespace.
      const last = await this.decide(group, { ns, generation, state: 'released', seqFloor: NO_FLOOR });
      await copy.propose({ kind: 'ownership', ns, generation, state: 'owned', seqFloor: last.commitSeq });
    }
    // The target of a fork usually has no rows, and neither has a namespace that is pinned before its first write.
    const left = readNamespace(target.store, ns) === undefined ? [] : [group];
    await this.write({
      ...withoutGroup(document, target.group),
      group: target.group,
      generation: cancelledAt(document),
      movingTo: undefined,
      erasing: [...new Set([...document.erasing.filter((one) => one !== target.group), ...left])],
      scrubbing: document.scrubbing.filter((one) => one.group !== target.group),
    });
  }

  /** A move that waits for room has no rows in the new group, and doesn't keep the namespace frozen. */
  private async copyWithinRoom(
    document: Versioned<NamespaceDocument>,
    target: Replica,
    copy: NamespaceCopy,
  ): Promise<void> {
    const { room } = this.options;
    const { ns } = document;
    const generation = document.generation + 1;
    let hasRoom = false;
    try {
      if (target.ownership.get(ns) !== undefined && readNamespace(target.store, ns) !== undefined)
        await dropRows(copy, ns);
      await room.reserve(document, target);
      hasRoom = true;
      await this.prepare(ns, copy, { generation, known: target.ownership.get(ns) !== undefined });
      await this.copyAll(document, copy, generation);
    } catch (error) {
      if (isNoRoom(error) && hasRoom) room.ranOut(ns);
      if (isNoRoom(error) && target.ownership.get(ns)?.generation === generation)
        await this.startOver(document);
      throw error;
    } finally {
      room.release(ns, target);
    }
  }

  /** Cancels an attempt that may have frozen the namespace. The move stays in the document, at a new generation. */
  private async startOver(document: Versioned<NamespaceDocument>): Promise<void> {
    const { writer, room } = this.options;
    try {
      const { generation } = await this.cancel(document);
      await writer.writeNamespace({ ...document, generation });
    } catch (error) {
      if (!(error instanceof StateError) || error.code !== 'conflict') throw error;
      room.handedOver(document.ns);
    }
  }

  /** Prepares the new group: erases rows that an earlier stay or an earlier attempt left there. */
  private async prepare(
    ns: string,
    copy: NamespaceCopy,
    { generation, known }: { readonly generation: number; readonly known: boolean },
  ): Promise<void> {
    if (known) await dropRows(copy, ns);
    await copy.propose({ kind: 'ownership', ns, generation, state: 'loading', seqFloor: NO_FLOOR });
  }

  /** Copies while clients write, freezes the namespace and copies the rest. If that fails, copies all of it frozen. */
  private async copyAll(
    { ns, group }: NamespaceDocument,
    copy: NamespaceCopy,
    generation: number,
  ): Promise<void> {
    const isAhead = await succeeds(() => copy.ahead());
    // Rows that were copied ahead may have been deleted since, with no record of it. This step fails if another node
    // leads the target by now, and so leaves the namespace unfrozen: that node can copy ahead again.
    if (!isAhead) await dropRows(copy, ns);
    await this.decide(group, { ns, generation, state: 'frozen', seqFloor: NO_FLOOR });
    if (isAhead) {
      if (await succeeds(() => copy.rest())) return;
      await dropRows(copy, ns);
    }
    await copy.frozen();
  }

  /** Removes the rows of a namespace from a group that it has left. */
  private async erase(document: Versioned<NamespaceDocument>, replica: Replica): Promise<void> {
    const { ns, visited, confined } = document;
    const { group, store } = replica;
    // Without a recorded state, the move to this group was cancelled before it started.
    const state = replica.ownership.get(ns)?.state;
    const hasBytes = state === 'loading' || (state !== undefined && wasWritten(store, ns));
    // Recorded first, because nothing shows it once the rows are gone.
    if (hasBytes && (!visited.includes(group) || confined?.[group] !== undefined))
      return this.options.writer.writeNamespace(withGroup(document, group));
    const propose = (command: Command) => this.propose(replica, command);
    if (state !== undefined) await dropRows({ store, propose }, ns);
    await this.write({
      ...document,
      erasing: document.erasing.filter((one) => one !== group),
      scrubbing: document.scrubbing.map((one) =>
        one.group === group ? { ...one, index: logIndex(0) } : one,
      ),
    });
  }

  /** Ends a scrubbing once all nodes that take part in it have reported it. */
  private async finish(
    document: Versioned<NamespaceDocument>,
    done: Scrubbing,
    replica: Replica,
  ): Promise<void> {
    const { ns } = document;
    const { group, index, keepsBackups } = done;
    const { directory, gather } = this.options;
    // A restore has brought the rows back.
    if (readNamespace(replica.store, ns) !== undefined && !replica.ownership.mayRead(ns))
      return this.erase(document, replica);
    const statuses = await gather();
    const key = scrubbingKey(ns, done);
    const hasScrubbed = ({ scrubbed, replicas }: NodeStatus): boolean =>
      scrubbed === undefined
        ? replicas.every(
            (one) => one.group !== group || (keepsBackups ? (one.clearedTo ?? 0) : one.scrubbedTo) >= index,
          )
        : key in scrubbed;
    if (!this.haveAll(statuses, hasScrubbed, (region) => isScrubbedIn(region, document, done))) return;
    const givenUp = joinGivenUp([
      ...(document.givenUp ?? []),
      ...statuses.flatMap(({ scrubbed }) => scrubbed?.[key] ?? []),
    ]);
    await this.options.writer.writeNamespace({
      ...(keepsBackups ? document : confinedToPin(document, group, directory)),
      scrubbing: document.scrubbing.filter((one) => one !== done),
      givenUp: givenUp.length === 0 ? undefined : givenUp,
    });
  }

  /** Forgets a group that can't erase anything, once no node has a replica of it. */
  private async abandon(document: Versioned<NamespaceDocument>, group: GroupId): Promise<void> {
    const statuses = await this.options.gather();
    if (!this.haveAll(statuses, ({ replicas }) => replicas.every((one) => one.group !== group))) return;
    await this.options.writer.writeNamespace({
      ...withoutGroup(document, group),
      erasing: document.erasing.filter((one) => one !== group),
      scrubbing: document.scrubbing.filter((one) => one.group !== group),
    });
  }

  /** Every former member may still have bytes of the namespace, so nodes without a replica count too. */
  private haveAll(
    statuses: readonly NodeStatus[],
    isClean: (status: NodeStatus) => boolean,
    counts: (region: string) => boolean = () => true,
  ): boolean {
    const { nodes } = this.options.directory;
    return expectedMembers(nodes).every(({ member, region }) => {
      const status = statuses.find((one) => one.member === member);
      return !counts(region) || (status?.forgetting === false && isClean(status));
    });
  }

  private write(document: Versioned<NamespaceDocument>): Promise<void> {
    return this.options.writer.writeNamespace(withScrubbing(document, this.options.directory));
  }

  /** Changes the state of the namespace in a group, through the group's log. */
  private async decide(
    group: GroupId,
    ownership: {
      readonly ns: string;
      readonly generation: number;
      readonly state: OwnershipState;
      readonly seqFloor: CommitSeq;
    },
  ): Promise<Done> {
    const command = { kind: 'ownership', ...ownership } as const;
    return refuseRejected(await this.options.forwarding.submit(group, command, STEP_TIMEOUT_MS));
  }

  private async propose({ proposals }: Replica, command: Command): Promise<Done> {
    const deadlineMs = this.options.clock.monotonicMs() + STEP_TIMEOUT_MS;
    return refuseRejected(await proposals.submit({ command, deadlineMs }));
  }
}

type Done = Extract<CommandOutcome, { kind: 'done' }>;

/**
 * The generation at which a move is cancelled, and above which the next one begins. The move itself runs at the one
 * before, so its steps are rejected after the cancellation, and a late cancellation is rejected after the next move.
 */
function cancelledAt({ generation }: NamespaceDocument): number {
  return generation + 2;
}

const NO_FLOOR = commitSeq(0);

/**
 * Removes all rows of a namespace, page by page. Each page starts at the first remaining row. If it started at the
 * beginning, every replica would skip all removed rows again for each page, which takes quadratic time.
 */
async function dropRows(group: Pick<NamespaceCopy, 'propose' | 'store'>, ns: string): Promise<void> {
  let from: RowPlace | undefined;
  for (;;) {
    const place = from === undefined ? {} : { from };
    const outcome = await group.propose({ kind: 'dropNamespace', ns, limit: ROWS_PER_DROP, ...place });
    if (outcome.results.length === 0) return;
    from = firstRowFrom(group.store, ns, from);
  }
}

/** Returns whether the work succeeded; false if a node did not respond or leadership changed. Rejects with `noRoom`. */
async function succeeds(work: () => Promise<unknown>): Promise<boolean> {
  try {
    await work();
    return true;
  } catch (error) {
    if (error instanceof StateError && !isNoRoom(error)) return false;
    throw error;
  }
}

function refuseRejected(outcome: CommandOutcome): Done {
  if (outcome.kind === 'done') return outcome;
  throw new StateError(outcome.code, outcome.detail, outcome.extras);
}
