import { compareBytes } from '#codec';
import type { StateStore } from '#replication';
import { type KeyRange, type PendingWrite, type PinnedRows, Table, type WriteSet } from '#state-machine';
import {
  blockKeyOf,
  decodeBlock,
  encodeBlock,
  findInBlock,
  isBlockKey,
  isCommitKey,
  isInBlock,
} from './commit-blocks';
import { DerivedScan, type Row } from './derived-scan';

const COMMITS = { gte: Uint8Array.of(Table.commits), lt: Uint8Array.of(Table.commits + 1) } as const;

/** The positions of one block in a write. */
interface OpenBlock {
  readonly key: Uint8Array;
  /** The stored rows, then the changes; `undefined` if these positions have rows of their own. */
  readonly writes: PendingWrite[] | undefined;
}

/**
 * Stores the rows of the table of commits in blocks. RocksDB takes about the same time for every row, however small, and a
 * put has four. Callers see the single rows.
 *
 * Invariant: the positions of a block have either that block or rows of their own, as earlier releases wrote them.
 */
export class PackedStateStore implements StateStore {
  /** No commit behind this key has a row of its own. */
  private lastSingle: Uint8Array | undefined;

  constructor(private readonly store: StateStore & Required<Pick<StateStore, 'writeInSteps'>>) {}

  get(key: Uint8Array): Uint8Array | undefined {
    return readRow(this.store, key);
  }

  scan(range: KeyRange): Iterable<Row> {
    const { gte, lt, reverse = false } = range;
    if (compareBytes(lt, COMMITS.gte) <= 0 || compareBytes(gte, COMMITS.lt) >= 0)
      return this.store.scan(range);
    return new UnpackedScan(this.store.scan({ gte: blockKeyOf(gte), lt, reverse })[Symbol.iterator](), range);
  }

  pin(range: Pick<KeyRange, 'gte' | 'lt'>): PinnedRows {
    const stored = this.store.pin({ gte: blockKeyOf(range.gte), lt: range.lt });
    return {
      get: (key) => (isWithin(key, range) ? readRow(stored, key) : undefined),
      close: () => stored.close(),
    };
  }

  write(writes: WriteSet): void {
    this.store.write(this.packed(writes));
  }

  writeInSteps(writes: WriteSet, wake: () => void): Generator<'working' | 'waiting', void, void> {
    return this.store.writeInSteps(this.packed(writes), wake);
  }

  /** Returns the writes for RocksDB. They depend on the stored blocks, so no other write may come between. */
  packed({ puts, deletes, labels }: WriteSet): WriteSet {
    const blocks = new Map<string, OpenBlock>();
    let block: OpenBlock | undefined;
    const addToBlock = (key: Uint8Array, value?: Uint8Array): boolean => {
      if (block === undefined || !isInBlock(key, block.key)) block = this.openBlock(blockKeyOf(key), blocks);
      return block.writes?.push({ key, value }) !== undefined;
    };
    const result = {
      puts: puts.filter((row) => !(isCommitKey(row[0]) && addToBlock(row[0], row[1]))),
      deletes: deletes.filter((key) => !(isCommitKey(key) && addToBlock(key))),
      labels,
    };
    for (const { key, writes } of blocks.values()) {
      const value = writes && encodeBlock(writes);
      if (value?.length === 0) result.deletes.push(key);
      else if (value) result.puts.push([key, value]);
    }
    return result;
  }

  flush(): Promise<void> {
    return this.store.flush();
  }

  bytes(): number {
    return this.store.bytes();
  }

  get openReads(): number {
    return this.store.openReads;
  }

  close(): Promise<void> {
    return this.store.close();
  }

  private openBlock(key: Uint8Array, blocks: Map<string, OpenBlock>): OpenBlock {
    const name = String.fromCharCode(...key);
    let block = blocks.get(name);
    if (block !== undefined) return block;
    this.lastSingle ??= [...this.store.scan({ ...COMMITS, reverse: true, limit: 1 })][0]?.[0] ?? COMMITS.gte;
    const stored = this.store.get(key);
    const rows = stored
      ? decodeBlock([key, stored])
      : compareBytes(key, this.lastSingle) > 0
        ? []
        : undefined;
    block = { key, writes: rows?.map((row) => ({ key: row[0], value: row[1] })) };
    blocks.set(name, block);
    return block;
  }
}

function readRow(rows: Pick<PinnedRows, 'get'>, key: Uint8Array): Uint8Array | undefined {
  const block = isCommitKey(key) ? rows.get(blockKeyOf(key)) : undefined;
  return block ? findInBlock(block, key) : rows.get(key);
}

function isWithin(key: Uint8Array, { gte, lt }: Pick<KeyRange, 'gte' | 'lt'>): boolean {
  return compareBytes(key, gte) >= 0 && compareBytes(key, lt) < 0;
}

/** Replaces each block by its rows. */
class UnpackedScan extends DerivedScan {
  /** The rest of the current block. The next row is the last. */
  private rows: Row[] = [];

  constructor(
    stored: Iterator<Row>,
    private readonly range: KeyRange,
  ) {
    super(stored, range.limit);
  }

  protected nextRow(): Row | undefined {
    for (;;) {
      const row = this.rows.pop() ?? (this.stored.next().value as Row | undefined);
      if (row === undefined || row[0][0] !== Table.commits) return row;
      if (isBlockKey(row[0])) this.rows = this.range.reverse ? decodeBlock(row) : decodeBlock(row).reverse();
      else if (isWithin(row[0], this.range)) return row;
    }
  }
}
