import type { Piece } from './reference';

/** No two pieces of at least this size begin in the same slot of a file, so one bit for each slot identifies them. */
const SLOT_BYTES = 256;

/**
 * Counts the bytes of each file that no row uses. A shared piece is live once. One below {@link SLOT_BYTES} counts for each
 * of its rows, so the result may be too low, but emptying a file never needs more room than its live bytes.
 */
export class DeadBytesCount {
  readonly deadBytes: Map<number, number>;
  /** A set of offsets would take about 30 bytes for each value of the state. */
  private readonly seenSlots = new Map<number, Uint8Array>();

  /** Takes the size of each file. Pieces that are appended later are ignored. */
  constructor(private readonly sizes: ReadonlyMap<number, number>) {
    this.deadBytes = new Map(sizes);
  }

  addLive({ file, offset, storedBytes }: Piece): void {
    const size = this.sizes.get(file) ?? 0;
    if (offset >= size) return;
    if (storedBytes >= SLOT_BYTES) {
      const bits = this.seenSlots.get(file) ?? new Uint8Array(Math.ceil(size / SLOT_BYTES / 8));
      this.seenSlots.set(file, bits);
      const slot = Math.floor(offset / SLOT_BYTES);
      const byte = bits[slot >> 3] as number;
      const bit = 1 << (slot & 7);
      if ((byte & bit) !== 0) return;
      bits[slot >> 3] = byte | bit;
    }
    this.deadBytes.set(file, Math.max(0, (this.deadBytes.get(file) ?? 0) - storedBytes));
  }
}
