import { type CommitSeq, type MemberId, NO_MEMBER, StateError } from '#contracts';
import { readNamespace, readOwnership } from '#state-machine';
import type { Versioned } from '../../cluster/directory';
import type { NamespaceDocument } from '../../cluster/documents';
import { isNoRoom } from '../../disk/no-room';
import type { Replica } from '../../group/replica';
import { DOWNLOADS_LEVEL } from '../../protocol/levels';
import type { NodeStatus } from '../../protocol/node-status';
import type { MoveRoom } from './move-room';
import { dropRows, NamespaceCopy } from './namespace-copy';
import { isConflict, NO_FLOOR, type OldGroup } from './old-group';
import type { RowClientOptions } from './row-client';
import { needsFreeze } from './row-copies';

export interface ArrivalsOptions extends RowClientOptions {
  readonly oldGroup: OldGroup;
  readonly room: MoveRoom;
  /** Returns the status of all nodes that respond. */
  readonly gather: () => Promise<readonly NodeStatus[]>;
}

interface Attempt {
  readonly document: Versioned<NamespaceDocument>;
  readonly target: Replica;
  readonly copy: NamespaceCopy;
  /** Whether the old group has released the namespace to an earlier attempt. */
  readonly isHandedOver: boolean;
}

const RETRY_MS = 100;

/**
 * Takes the steps 1 to 6 of `NamespaceMover` for the groups that this node leads. A failed attempt is cancelled before
 * the next one begins, so that every copy runs while clients write.
 */
export class Arrivals {
  /** For each moving namespace, the replicas that its failed attempts have copied from, the latest last. */
  private readonly triedSources = new Map<string, readonly MemberId[]>();

  constructor(private readonly options: ArrivalsOptions) {}

  /** Forgets the attempts of moves that have ended. */
  tick(): void {
    const { room, directory } = this.options;
    room.tick();
    for (const ns of this.triedSources.keys())
      if (directory.namespaces.get(ns)?.movingTo === undefined) this.triedSources.delete(ns);
  }

  /** Makes one attempt. `restarted`: it has only cancelled a failed one, and changed the document. */
  async attempt(
    document: Versioned<NamespaceDocument>,
    target: Replica,
  ): Promise<'owned' | 'restarted' | 'leaderless'> {
    const { oldGroup, room } = this.options;
    const { ns } = document;
    const generation = document.generation + 1;
    const known = target.ownership.get(ns);
    const hasBegun = known?.generation === generation;
    if (hasBegun && known.state === 'owned') return 'owned';
    const copy = await this.newCopy(document, target);
    if (copy === undefined) return 'leaderless';
    let isHandedOver = false;
    if (hasBegun && this.reportsCauses) {
      if (await oldGroup.startOver(document)) return 'restarted';
      isHandedOver = true;
      room.handedOver(ns);
    }
    const attempt = { document, target, copy, isHandedOver };
    const hasAllRows = isHandedOver && readOwnership(target.store, ns)?.isLoaded === true;
    if (!hasAllRows) await this.copyWithinRoom(attempt);
    // Watchers have been sent positions of the old group for as long as it served the namespace.
    const seqFloor = await this.advance(attempt, 'released');
    await copy.propose({ kind: 'ownership', ns, generation, state: 'owned', seqFloor });
    return 'owned';
  }

  /** Replicas of older releases don't report that a copy needs the freeze, so any failure may mean that. */
  private get reportsCauses(): boolean {
    return this.options.directory.commandLevel >= DOWNLOADS_LEVEL;
  }

  private async newCopy(document: NamespaceDocument, target: Replica): Promise<NamespaceCopy | undefined> {
    const { directory, gather } = this.options;
    const { ns, group } = document;
    const { term } = target.status();
    const sources = (await gather()).flatMap(({ replicas }) => replicas.filter((one) => one.group === group));
    // Without a leader, the old group couldn't freeze the namespace, and the copy would be in vain.
    if (sources.every(({ leader }) => leader === NO_MEMBER)) return undefined;
    return new NamespaceCopy(this.options, {
      ns,
      group,
      generation: document.generation + 1,
      target,
      term,
      timeMs: Math.max(0, ...sources.map((one) => one.timeMs ?? 0)),
      triedSources: this.triedSources.get(ns) ?? [],
      isWanted: () => {
        const now = directory.namespaces.get(ns);
        return now?.movingTo === target.group && now.generation === document.generation;
      },
    });
  }

  /** A move that waits for room has no rows in the new group, and doesn't keep the namespace frozen. */
  private async copyWithinRoom(attempt: Attempt): Promise<void> {
    const { room, oldGroup } = this.options;
    const { document, target, copy } = attempt;
    const { ns } = document;
    const generation = document.generation + 1;
    let hasRoom = false;
    try {
      // An earlier stay or an earlier attempt may have left rows.
      if (target.ownership.get(ns) !== undefined && readNamespace(target.store, ns) !== undefined)
        await dropRows(copy, ns);
      await room.reserve(document, target);
      hasRoom = true;
      if (target.ownership.get(ns) !== undefined) await dropRows(copy, ns);
      await copy.propose({ kind: 'ownership', ns, generation, state: 'loading', seqFloor: NO_FLOOR });
      await this.copyAll(attempt);
      await copy.markLoaded();
    } catch (error) {
      this.triedSources.set(ns, copy.triedSources);
      if (!isNoRoom(error)) throw error;
      if (hasRoom) room.ranOut(ns);
      const hasBegun = target.ownership.get(ns)?.generation === generation;
      if (hasBegun && !(await oldGroup.startOver(document))) room.handedOver(ns);
      throw error;
    } finally {
      room.release(ns, target);
    }
  }

  /** Copies while clients write, freezes the namespace and copies the rest. If that is impossible, copies all of it frozen. */
  private async copyAll(attempt: Attempt): Promise<void> {
    const { document, copy, isHandedOver } = attempt;
    if (!isHandedOver && (await this.isPossible(() => copy.ahead()))) {
      await this.advance(attempt, 'frozen');
      if (await this.isPossible(() => copy.rest())) return;
    }
    // Rows that were copied ahead may have been deleted since, with no record of it.
    await dropRows(copy, document.ns);
    await this.advance(attempt, 'frozen');
    await copy.frozen();
  }

  /** Runs a stage of the copy. Returns false if another attempt would fail, too. */
  private async isPossible(stage: () => Promise<void>): Promise<boolean> {
    try {
      await stage();
      return true;
    } catch (error) {
      if (!(error instanceof StateError) || isNoRoom(error)) throw error;
      if (this.reportsCauses && !needsFreeze(error)) throw error;
      return false;
    }
  }

  /** Repeats a step while the old group elects a leader, which must not cost the rows that were copied. */
  private async advance({ document, copy }: Attempt, state: 'frozen' | 'released'): Promise<CommitSeq> {
    const { oldGroup, clock, downloads } = this.options;
    const deadlineMs = clock.monotonicMs() + downloads.resumeMs;
    for (;;) {
      copy.refuseEnded();
      try {
        return await oldGroup.advance(document, state);
      } catch (error) {
        const isTransient = error instanceof StateError && !isConflict(error) && !isNoRoom(error);
        if (!isTransient || clock.monotonicMs() >= deadlineMs) throw error;
      }
      await new Promise<void>((resolve) => clock.after(RETRY_MS, resolve));
    }
  }
}
