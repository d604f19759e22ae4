import { type GroupId, type MemberId, META_GROUP } from '#contracts';
import type { DiskAccount, Reservation, RoomRequest } from '../../disk/disk-account';
import { isNoRoom } from '../../disk/no-room';
import type { NextGeneration, StateStore, StateStores } from '../../ports';
import type { CopyWork } from '../../protocol/disk-reports';
import type { Driver } from '../driver';
import type { CopySizes } from './copy-sizes';

/** A group's next state, with its room on the disk. Installing or abandoning it releases the reservation. */
export interface StateCopy extends NextGeneration {
  /** To be called after each step of the copy. Throws `noRoom` if the copy must be abandoned. */
  checkRoom(): void;
}

export interface StateCopiesOptions {
  readonly disk: DiskAccount;
  readonly sizes: CopySizes;
  readonly stores: StateStores;
  readonly driver: Pick<Driver, 'get'>;
  /** Whether the group has no quorum without an up-to-date replica on this node. */
  readonly needsReplica: (group: GroupId) => Promise<boolean>;
}

interface StateRoom {
  readonly reservation: Reservation;
  /** The reserved bytes for each byte of the new state. They include the room for its compactions. */
  readonly factor: number;
}

/** The copy of an erasure shares the large values of the current state, and writes only the rest. */
function unsharedBytes(store: StateStore): number {
  return store.bytes() - (store.sharedBytes?.() ?? 0);
}

/** The only way to build a group's next state beside its current one: features have no `StateStores.begin`. */
export class StateCopies {
  constructor(private readonly options: StateCopiesOptions) {}

  /** Starts an empty state with room for the state of `from`, which may be this member. Rejects with `noRoom`. */
  async begin(work: CopyWork, group: GroupId, from: MemberId): Promise<StateCopy> {
    const { stores } = this.options;
    const { reservation, factor } = await this.reserve(work, group, from);
    const release = (): void => reservation.release();
    const next = await stores.begin(group).catch((error: unknown) => {
      release();
      throw error;
    });
    const writtenBytes = (): number => (work === 'erasure' ? unsharedBytes(next.store) : next.store.bytes());
    return {
      ...(next.rowsFrom && { rowsFrom: next.rowsFrom.bind(next) }),
      store: next.store,
      checkRoom: () => reservation.wrote(writtenBytes() * factor + (stores.emptyStateBytes ?? 0)),
      install: () => next.install().finally(release),
      abandon: () => next.abandon().finally(release),
      cleanUp: () => next.cleanUp(),
    };
  }

  /** Rejects like {@link begin}, and starts nothing. */
  async check(work: CopyWork, group: GroupId, from: MemberId): Promise<void> {
    (await this.reserve(work, group, from)).reservation.release();
  }

  /** Measuring reads the whole state, so it is left out if the disk has plenty of room. */
  private async reserve(work: CopyWork, group: GroupId, from: MemberId): Promise<StateRoom> {
    const { needsReplica } = this.options;
    try {
      return await this.reserveFor({ work, group, isUpperBound: true }, from);
    } catch (error) {
      if (!isNoRoom(error)) throw error;
    }
    // Operators need the documents of the meta group to add nodes and to move data away.
    const mayUseMargin = group === META_GROUP || (work === 'catch_up' && (await needsReplica(group)));
    return this.reserveFor({ work, group, mayUseMargin }, from);
  }

  private async reserveFor(
    request: Omit<RoomRequest, 'bytes'> & { readonly group: GroupId },
    from: MemberId,
  ): Promise<StateRoom> {
    const { disk, sizes, stores, driver } = this.options;
    const { group, isUpperBound, mayUseMargin } = request;
    const { bytes: wholeBytes, compactionBytes } = await sizes.of({ group, isBound: isUpperBound }, [from]);
    const current = driver.get(group)?.store;
    const isShared = request.work === 'erasure' && (current?.sharedBytes?.() ?? 0) > 0;
    const bytes = current && isShared ? Math.min(wholeBytes, unsharedBytes(current)) : wholeBytes;
    // The margin already has the room for compacting a state as large as the current one.
    const growthBytes = Math.max(0, bytes - (current?.bytes() ?? 0));
    const factor = mayUseMargin || bytes === 0 ? 1 : 1 + (compactionBytes / bytes) * (growthBytes / bytes);
    const reservation = await disk.reserve({
      ...request,
      bytes: bytes * factor + (stores.emptyStateBytes ?? 0),
    });
    return { reservation, factor };
  }
}
