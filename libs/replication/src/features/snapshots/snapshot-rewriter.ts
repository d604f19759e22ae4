import { META_GROUP, type GivenUp, type GroupId } from '#contracts';
import {
  type Digest,
  type ErasureMark,
  type ErasureSelection,
  NamespaceInSnapshot,
  rowsOfPiece,
  SnapshotErasure,
  StatePieces,
} from '#state-machine';
import type { DiskAccount, Reservation, RoomRequest } from '../../disk/disk-account';
import type { Clock, StateStore, StateStores } from '../../ports';
import type { SnapshotArchive, SnapshotPart, SnapshotRecord } from './archive';
import type { SnapshotObserver } from './named-snapshots';

/** Reads the erasures of a namespace from the group that serves it. */
export interface ErasureSource {
  selections(): Promise<readonly ErasureSelection[]>;
  /** Returns the marks that follow the digest `after`; none at the end. */
  marks(after: string): Promise<readonly ErasureMark[]>;
}

/** Data of one namespace that must leave the named snapshots of this node. */
export interface Removal {
  readonly ns: string;
  /** All its rows, the filters of erasures that were in progress, or the objects of these erasures. */
  readonly of: 'namespace' | 'filters' | ErasureSource;
  /** Selects among the parts of this cluster. Those from before a restore have other positions, and are all read. */
  readonly mayBeIn: (part: SnapshotPart) => boolean;
}

export interface SnapshotRewriterOptions {
  readonly clusterId: string;
  readonly archive: SnapshotArchive;
  readonly scratch: StateStores;
  readonly disk: Pick<DiskAccount, 'reserve'>;
  readonly clock: Clock;
  readonly digest: Digest;
  readonly observer: Pick<SnapshotObserver, 'changed'>;
  /** Resolves once the snapshots that are being taken have been published or have failed. */
  readonly settled: () => Promise<void>;
}

interface Found extends Removal {
  readonly rows: NamespaceInSnapshot;
}

interface Need {
  readonly part: SnapshotPart;
  bytes: number;
}

/** One part is rewritten at a time, so one temporary state is enough. */
const SCRATCH = META_GROUP;

/** Room for the temporary state, which is compressed less than a part, and for the next revision. */
const ROOM_PER_PART_BYTE = 3;

/** A rewrite that has run out of room needs this multiple of the bytes that it had written. */
const GROWTH_AFTER_OVERRUN = 1.25;

const roomFor = ({ part, bytes }: Need): RoomRequest => ({ work: 'erasure', group: part.group, bytes });

class UnreadablePart extends Error {}

/**
 * Rewrites the parts of named snapshots without data that must leave this node. A part is loaded into a temporary state,
 * changed there, and written as its next revision. The snapshot keeps its id and all other data. Repeating a removal
 * changes nothing, so after a crash the caller starts again.
 */
export class SnapshotRewriter {
  private last: Promise<unknown> = Promise.resolve();
  private isStopped = false;
  /** The part whose rewrite has not completed, and the room that it needs. */
  private unmet: Need | undefined;

  constructor(private readonly options: SnapshotRewriterOptions) {}

  /** Resolves once no file of a snapshot has the data. Corrupt parts can't be rewritten, and are deleted. Rejects with `noRoom`. */
  remove(removals: readonly Removal[]): Promise<readonly GivenUp[]> {
    const next = this.last.then(() => this.removeFromAll(removals));
    this.last = next.catch(() => undefined);
    return next;
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    await this.last;
  }

  private async removeFromAll(removals: readonly Removal[]): Promise<readonly GivenUp[]> {
    const { archive, scratch, clusterId, settled } = this.options;
    await this.expectRoom();
    await settled();
    // A crash or a failed deletion may have left files with the data.
    await scratch.destroy(SCRATCH);
    await archive.retain(() => true);
    const givenUp: GivenUp[] = [];
    for (const record of archive.records()) {
      for (const part of record.parts.filter(({ group }) => group !== META_GROUP)) {
        const due = removals.filter(({ mayBeIn }) => record.clusterId !== clusterId || mayBeIn(part));
        try {
          if (due.length > 0) await this.removeFrom(record, part, due);
        } catch (error) {
          if (!(error instanceof UnreadablePart)) throw error;
          givenUp.push(...(await this.giveUp(record, part.group)));
        }
      }
    }
    return givenUp;
  }

  /** A caller that waits for room repeats its removal often, and must not read the snapshots each time. */
  private async expectRoom(): Promise<void> {
    const { archive, disk } = this.options;
    const { unmet } = this;
    const isStillThere = archive.records().some(({ parts }) => parts.some((part) => part === unmet?.part));
    if (unmet === undefined || !isStillThere) return;
    (await disk.reserve(roomFor(unmet))).release();
  }

  private async removeFrom(
    { snapshotId }: SnapshotRecord,
    part: SnapshotPart,
    removals: readonly Removal[],
  ): Promise<void> {
    const found = await this.find(snapshotId, part, removals);
    if (found.length === 0) return;
    const need = this.unmet?.part === part ? this.unmet : { part, bytes: part.bytes * ROOM_PER_PART_BYTE };
    this.unmet = need;
    const room = await this.options.disk.reserve(roomFor(need));
    const wrote = (bytes: number): void => {
      need.bytes = Math.max(need.bytes, bytes * GROWTH_AFTER_OVERRUN);
      room.wrote(bytes);
    };
    await this.rewrite(snapshotId, part, found, { wrote }).finally(() => room.release());
    this.unmet = undefined;
  }

  private async rewrite(
    snapshotId: string,
    part: SnapshotPart,
    found: readonly Found[],
    room: Pick<Reservation, 'wrote'>,
  ): Promise<void> {
    const { archive, scratch, observer } = this.options;
    const dropped = found.filter(({ of, rows }) => of === 'namespace' || !rows.isServed);
    const store = await scratch.open(SCRATCH);
    try {
      await this.read(snapshotId, part, (piece) => {
        store.write({
          puts: piece.filter(([key]) => !dropped.some(({ rows }) => rows.has(key))),
          deletes: [],
        });
        room.wrote(store.bytes());
      });
      for (const one of found) if (!dropped.includes(one)) await this.erase(store, one);
      const next = await this.write(snapshotId, part, store, room);
      if (next.digest === part.digest) return;
      await archive.replace(snapshotId, next);
      const fields = { snapshotId, group: part.group, namespaces: found.map(({ ns }) => ns) };
      observer.changed(
        `rewrote the snapshot ${snapshotId} without erased data; it can't be rolled forward`,
        fields,
      );
    } finally {
      await store.close();
      await scratch.destroy(SCRATCH);
      await archive.discard(snapshotId);
    }
  }

  private async find(
    snapshotId: string,
    part: SnapshotPart,
    removals: readonly Removal[],
  ): Promise<readonly Found[]> {
    const all = removals.map((removal) => ({ ...removal, rows: new NamespaceInSnapshot(removal.ns) }));
    await this.read(snapshotId, part, (piece) => {
      for (const { rows } of all) for (const [key, value] of piece) rows.learn(key, value);
    });
    return all.filter(
      ({ of, rows }) => rows.isFound && (of !== 'filters' || rows.hasFilter || !rows.isServed),
    );
  }

  private async read(
    snapshotId: string,
    part: SnapshotPart,
    onRows: (rows: readonly (readonly [key: Uint8Array, value: Uint8Array])[]) => void,
  ): Promise<void> {
    const { archive, digest } = this.options;
    const isIntact = await archive.read(snapshotId, part, digest, (bytes) => {
      onRows([...rowsOfPiece(bytes)]);
      return this.pause();
    });
    if (!isIntact) throw new UnreadablePart();
  }

  private async erase(store: StateStore, { ns, of: source }: Removal): Promise<void> {
    const erasure = new SnapshotErasure(store, ns, this.options.digest);
    let selections: readonly ErasureSelection[] = [];
    if (typeof source !== 'string') {
      selections = await source.selections();
      for (let after: string | undefined = ''; after !== undefined; await this.pause()) {
        const marks = await source.marks(after);
        erasure.addMarks(marks);
        after = marks.at(-1)?.[0];
      }
    }
    const steps = erasure.run(selections);
    while (steps.next().done !== true) await this.pause();
  }

  private async write(
    snapshotId: string,
    part: SnapshotPart,
    store: StateStore,
    room: Pick<Reservation, 'wrote'>,
  ): Promise<SnapshotPart> {
    const { group, index, term, commitSeq, asOfMs } = part;
    const revision = (part.revision ?? 0) + 1;
    const writer = this.options.archive.begin(snapshotId, group, revision);
    const pieces = new StatePieces(store, this.options.digest);
    let rows = 0;
    try {
      for (let isLast = false; !isLast; await this.pause()) {
        const piece = pieces.next();
        await writer.write(piece);
        room.wrote(store.bytes() + writer.writtenBytes);
        rows += piece.rows;
        isLast = piece.isLast;
      }
    } finally {
      pieces.close();
    }
    return {
      ...(await writer.finish({ group, index, term, commitSeq, rows, digest: pieces.digest })),
      revision,
      ...(asOfMs !== undefined && { asOfMs }),
    };
  }

  private async giveUp(
    { snapshotId, createdMs }: SnapshotRecord,
    group: GroupId,
  ): Promise<readonly GivenUp[]> {
    const { archive, observer } = this.options;
    const parts = archive.records().find((record) => record.snapshotId === snapshotId)?.parts ?? [];
    // The part is also unreadable if it was deleted in the meantime.
    if (!parts.some((part) => part.group === group)) return [];
    await archive.giveUp(snapshotId, group);
    observer.changed(`deleted a corrupt part of the snapshot ${snapshotId}: it may contain erased data`, {
      snapshotId,
      group,
    });
    return [{ kind: 'snapshot', group, fromMs: createdMs, toMs: createdMs, snapshotId }];
  }

  private async pause(): Promise<void> {
    await new Promise<void>((resolve) => this.options.clock.soon(resolve));
    if (this.isStopped) throw new Error('the node is stopping');
  }
}
