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
  readonly clock: Clock;
  readonly digest: Digest;
  readonly observer: Pick<SnapshotObserver, 'changed'>;
  /** Resolves once the snapshots that are being taken have been published or have failed. */
  readonly settled: () => Promise<void>;
}

interface Found extends Removal {
  readonly rows: NamespaceInSnapshot;
}

/** One part is rewritten at a time, so one temporary state is enough. */
const SCRATCH = META_GROUP;

class UnreadablePart extends Error {}

/**
 * Rewrites the parts of named snapshots without data that must leave this node. A part is loaded into a temporary state,
 * changed there, and written as its next revision. The snapshot keeps its id and all other data. Repeating a removal
 * changes nothing, so after a crash the caller starts again.
 */
export class SnapshotRewriter {
  private last: Promise<unknown> = Promise.resolve();
  private isStopped = false;

  constructor(private readonly options: SnapshotRewriterOptions) {}

  /** Resolves once no file of a snapshot has the data. Corrupt parts can't be rewritten, and are deleted. */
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

  private async removeFrom(
    { snapshotId }: SnapshotRecord,
    part: SnapshotPart,
    removals: readonly Removal[],
  ): Promise<void> {
    const { archive, scratch, observer } = this.options;
    const found = await this.find(snapshotId, part, removals);
    if (found.length === 0) return;
    const dropped = found.filter(({ of, rows }) => of === 'namespace' || !rows.isServed);
    const store = await scratch.open(SCRATCH);
    try {
      await this.read(snapshotId, part, (piece) => {
        store.write({
          puts: piece.filter(([key]) => !dropped.some(({ rows }) => rows.has(key))),
          deletes: [],
        });
      });
      for (const one of found) if (!dropped.includes(one)) await this.erase(store, one);
      const next = await this.write(snapshotId, part, store);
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

  private async write(snapshotId: string, part: SnapshotPart, store: StateStore): Promise<SnapshotPart> {
    const { group, index, term, commitSeq } = part;
    const revision = (part.revision ?? 0) + 1;
    const writer = this.options.archive.begin(snapshotId, group, revision);
    const pieces = new StatePieces(store, this.options.digest);
    let rows = 0;
    try {
      for (let isLast = false; !isLast; await this.pause()) {
        const piece = pieces.next();
        await writer.write(piece);
        rows += piece.rows;
        isLast = piece.isLast;
      }
    } finally {
      pieces.close();
    }
    return {
      ...(await writer.finish({ group, index, term, commitSeq, rows, digest: pieces.digest })),
      revision,
    };
  }

  private async giveUp(
    { snapshotId, createdMs }: SnapshotRecord,
    group: GroupId,
  ): Promise<readonly GivenUp[]> {
    const { archive, observer } = this.options;
    const isKept = (record: SnapshotRecord, part: SnapshotPart): boolean =>
      record.snapshotId !== snapshotId || part.group !== group;
    // The part is also unreadable if it was deleted in the meantime.
    if (archive.records().every((record) => record.parts.every((part) => isKept(record, part)))) return [];
    await archive.retain(isKept);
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
