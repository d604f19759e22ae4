import { META_GROUP } from '#contracts';
import {
  type Digest,
  type ErasureMark,
  type ErasureSelection,
  NamespacesInSnapshot,
  rowsOfPiece,
  SnapshotErasure,
  StatePieces,
} from '#state-machine';
import type { CopyProgress } from '../../checkpoints';
import type { StateStore, StateStores } from '../../ports';
import type { SnapshotArchive, SnapshotPart } from './archive';
import { EditedRows, isSnapshotRow } from './edited-rows';

/** Reads the erasures of a namespace from the group that serves it. */
export interface ErasureSource {
  selections(): Promise<readonly ErasureSelection[]>;
  /** Returns the marks that follow the digest `after`; none at the end. */
  marks(after: string): Promise<readonly ErasureMark[]>;
}

/** Data of one namespace that must leave the named snapshots of this node. */
export interface Omission {
  /** With `of: 'namespace'`, it can be a pattern. */
  readonly ns: string;
  /**
   * All its rows, all but those of its own removal, the filters of erasures that were in progress, or the objects of these
   * erasures.
   */
  readonly of: 'namespace' | 'data' | 'filters' | ErasureSource;
  /** Selects among the parts of this cluster. Those from before a restore have other positions, and are all read. */
  readonly mayBeIn: (part: SnapshotPart) => boolean;
}

export interface PartRewriteOptions {
  readonly archive: SnapshotArchive;
  readonly scratch: StateStores;
  readonly digest: Digest;
  /** Awaited between two steps. It rejects to abandon the rewrite. */
  readonly pause: () => Promise<void>;
}

/** One part is rewritten at a time, so one temporary state is enough. */
export const SCRATCH = META_GROUP;

/** Room for the temporary state, which is compressed less than a file of rows, and for the next revision. */
const ROOM_PER_ROW_BYTE = 3;

export class UnreadablePart extends Error {}

/** Whether a part has the files of a state, which contain rows that were deleted before the snapshot. */
export const hasDeletedRows = ({ checkpoint }: SnapshotPart): boolean => checkpoint?.generation === 0;

/**
 * Removes data from one part: its rows become a temporary state, are changed there, and are written again. The methods
 * reject with `UnreadablePart` or `StateCorruption` if the part is corrupt.
 */
export class PartRewrite {
  private rows = new NamespacesInSnapshot([]);
  private found: readonly Omission[] = [];
  /** The namespaces that lose all their rows. */
  private dropped: ReadonlySet<string | undefined> = new Set();
  /** Those of them whose removal must continue after a restore. */
  private removed: ReadonlySet<string | undefined> = new Set();

  constructor(
    private readonly snapshotId: string,
    private readonly part: SnapshotPart,
    private readonly options: PartRewriteOptions,
  ) {}

  /** The namespaces that {@link find} has found. */
  get namespaces(): readonly string[] {
    return this.found.map(({ ns }) => ns);
  }

  /** The room that {@link run} is expected to need. */
  get roomBytes(): number {
    const { snapshotId, part } = this;
    return part.checkpoint
      ? this.options.archive.checkpoints.tableBytes(snapshotId, part)
      : part.bytes * ROOM_PER_ROW_BYTE;
  }

  /** Resolves with whether the files of the part may contain the data. */
  async find(omissions: readonly Omission[]): Promise<boolean> {
    const { part } = this;
    if (part.isOutvoted || part.isCorrupt) throw new UnreadablePart();
    const rows = (this.rows = new NamespacesInSnapshot(omissions.map(({ ns }) => ns)));
    await (part.checkpoint ? this.searchCheckpoint() : this.searchFile());
    this.found = omissions.filter(
      ({ ns, of }) => rows.hasRows(ns) && (of !== 'filters' || rows.hasFilter(ns) || !rows.isServed(ns)),
    );
    const dropped = this.found.filter(
      ({ ns, of }) => of === 'namespace' || of === 'data' || !rows.isServed(ns),
    );
    this.dropped = new Set(dropped.map(({ ns }) => ns));
    this.removed = new Set(dropped.filter(({ of }) => of === 'data').map(({ ns }) => ns));
    return this.found.length > 0 || hasDeletedRows(part);
  }

  /** Replaces the part if that is necessary. Resolves with whether any of its rows has changed. */
  async run(wrote: CopyProgress): Promise<boolean> {
    const { snapshotId, part } = this;
    const { archive } = this.options;
    try {
      const changes = await (part.checkpoint ? this.rewriteCheckpoint(wrote) : this.rewriteFile(wrote));
      if (changes !== undefined) await archive.replace(snapshotId, part, changes);
      return changes?.revision !== undefined;
    } finally {
      await archive.discard(snapshotId);
    }
  }

  private get nextRevision(): number {
    return (this.part.revision ?? 0) + 1;
  }

  private async searchCheckpoint(): Promise<void> {
    const opened = await this.options.archive.checkpoints.open(this.snapshotId, this.part);
    try {
      await this.paced(this.rows.search(opened.state));
    } finally {
      await opened.close();
    }
  }

  private searchFile(): Promise<void> {
    return this.readFile((piece) => {
      for (const [key, value] of piece) this.rows.learn(key, value);
    });
  }

  private async rewriteCheckpoint(wrote: CopyProgress): Promise<Partial<SnapshotPart> | undefined> {
    const draft = await this.options.archive.checkpoints.edit(this.snapshotId, this.part);
    try {
      const hasChanged = await this.eraseIn(draft.store);
      if (!hasChanged && !hasDeletedRows(this.part)) return undefined;
      const saved = await draft.save((key) => this.keeps(key), wrote);
      return hasChanged ? { ...saved, revision: this.nextRevision, rows: 0, digest: '' } : saved;
    } finally {
      await draft.close();
    }
  }

  private async rewriteFile(wrote: CopyProgress): Promise<SnapshotPart | undefined> {
    const { scratch } = this.options;
    const store = await scratch.open(SCRATCH);
    try {
      await this.readFile((piece) => {
        store.write({ puts: piece.filter(([key]) => this.keeps(key)), deletes: [] });
        wrote(store.bytes());
      });
      return (await this.eraseIn(store)) ? await this.writeFile(store, wrote) : undefined;
    } finally {
      await store.close();
      await scratch.destroy(SCRATCH);
    }
  }

  private keeps(key: Uint8Array): boolean {
    if (!isSnapshotRow(key)) return false;
    if (this.dropped.size === 0) return true;
    const ns = this.rows.ownerOf(key);
    return !this.dropped.has(ns) || (this.removed.has(ns) && this.rows.isOfRemoval(key));
  }

  /** Resolves with whether the part changes, here or by {@link keeps}. */
  private async eraseIn(store: StateStore): Promise<boolean> {
    const edited = new EditedRows(store, this.options.digest);
    for (const found of this.found) if (!this.dropped.has(found.ns)) await this.erase(edited, found);
    return edited.hasChanged || this.dropped.size > 0;
  }

  private async erase(edited: EditedRows, { ns, of: source }: Omission): Promise<void> {
    const { digest, pause } = this.options;
    const erasure = new SnapshotErasure(edited, ns, digest);
    let selections: readonly ErasureSelection[] = [];
    if (typeof source !== 'string') {
      selections = await source.selections();
      for (let after: string | undefined = ''; after !== undefined; await pause()) {
        const marks = await source.marks(after);
        erasure.addMarks(marks);
        after = marks.at(-1)?.[0];
      }
    }
    await this.paced(erasure.run(selections));
  }

  private async readFile(
    onRows: (rows: readonly (readonly [key: Uint8Array, value: Uint8Array])[]) => void,
  ): Promise<void> {
    const { archive, digest, pause } = this.options;
    const verdict = await archive.read(this.snapshotId, this.part, digest, (bytes) => {
      onRows([...rowsOfPiece(bytes)]);
      return pause();
    });
    if (verdict !== 'intact') throw new UnreadablePart();
  }

  private async writeFile(store: StateStore, wrote: CopyProgress): Promise<SnapshotPart> {
    const { archive, digest, pause } = this.options;
    const { group, index, term, commitSeq } = this.part;
    const writer = archive.begin(this.snapshotId, group, this.nextRevision);
    const pieces = new StatePieces(store, digest);
    let rows = 0;
    try {
      for (let isLast = false; !isLast; await pause()) {
        const piece = pieces.next();
        await writer.write(piece);
        wrote(store.bytes() + writer.writtenBytes);
        rows += piece.rows;
        isLast = piece.isLast;
      }
    } finally {
      pieces.close();
    }
    const written = await writer.finish({ group, index, term, commitSeq, rows, digest: pieces.digest });
    return { ...written, revision: this.nextRevision };
  }

  private async paced(steps: Generator<void, void>): Promise<void> {
    try {
      while (steps.next().done !== true) await this.options.pause();
    } finally {
      steps.return();
    }
  }
}
