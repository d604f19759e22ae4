import { type Digest, type KeyRange, keyString, type StateReader, type WriteSet } from '#state-machine';
import type { StateStore } from '../../ports';

/** Keys from this byte on belong to one replica, or to a temporary state. */
const OWN_ROWS = 0xfe;
/** An erasure that matches nothing changes only a few rows, and changes them back. */
const MOST_TRACKED_ROWS = 10_000;

export const isSnapshotRow = (key: Uint8Array): boolean => (key[0] ?? OWN_ROWS) < OWN_ROWS;

/** The temporary state of a part. It detects whether the writes have changed any row, and reads only the written ones. */
export class EditedRows implements StateReader {
  /** The digests of the first values of all rows that differ from them; empty for a row that didn't exist. */
  private readonly originals = new Map<string, string>();

  constructor(
    private readonly store: StateStore,
    private readonly digest: Digest,
  ) {}

  get hasChanged(): boolean {
    return this.originals.size > 0;
  }

  get(key: Uint8Array): Uint8Array | undefined {
    return this.store.get(key);
  }

  scan(range: KeyRange): ReturnType<StateReader['scan']> {
    return this.store.scan(range);
  }

  pin(range: Pick<KeyRange, 'gte' | 'lt'>): ReturnType<StateReader['pin']> {
    return this.store.pin(range);
  }

  write(writes: WriteSet): void {
    for (const [key, value] of writes.puts) this.track(key, value);
    for (const key of writes.deletes) this.track(key, undefined);
    this.store.write(writes);
  }

  private track(key: Uint8Array, value: Uint8Array | undefined): void {
    if (!isSnapshotRow(key) || this.originals.size >= MOST_TRACKED_ROWS) return;
    const name = keyString(key);
    const original = this.originals.get(name) ?? this.digestOf(this.store.get(key));
    if (original === this.digestOf(value)) this.originals.delete(name);
    else this.originals.set(name, original);
  }

  private digestOf(value: Uint8Array | undefined): string {
    return value === undefined ? '' : this.digest(value);
  }
}
