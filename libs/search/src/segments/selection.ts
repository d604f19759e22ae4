import { Dictionary } from './dictionary';
import { applyFilter, type SearchFilter } from './filters';
import { Heap } from './heap';
import type { Segment } from './segment';

/** One of this many scores is sampled. The first slots to be sorted are those above this rank in the sample. */
const SAMPLED_SLOTS = 127;
const FIRST_RANK = 8;

/** An object that may be a result. */
export interface Candidate {
  readonly id: string;
  /** Its score, or an upper bound of it. */
  readonly score: number;
  /** Candidates with equal bounds and fingerprints have equal scores. */
  readonly fingerprint?: number;
}

/** The selected rows of one segment. */
export interface SelectedRows {
  readonly segment: Segment;
  /** The slot of its first row. */
  readonly start: number;
  /** 1 for each selected row. */
  readonly rows: Uint8Array;
  readonly count: number;
  ids?: readonly [keys: Dictionary, numbers: Uint32Array];
}

/** The rows of an index that pass a filter. All rows of all segments are numbered consecutively, as slots. */
export class Selection {
  readonly parts: readonly SelectedRows[];
  readonly slots: number;
  readonly count: number;
  /** Whether all selected rows meet the `where` for certain. */
  isDecided = true;

  constructor(segments: readonly Segment[], filter: SearchFilter, nowMs: number) {
    let slots = 0;
    this.parts = segments.map((segment) => {
      const rows = segment.live.slice();
      if (!applyFilter(segment, filter, rows)) this.isDecided = false;
      if (segment.has('expiries'))
        segment.column('expiries', Float64Array).forEach((ms, row) => ms > nowMs || (rows[row] = 0));
      let count = 0;
      for (let row = 0; row < rows.length; row++) count += rows[row]!;
      slots += rows.length;
      return { segment, start: slots - rows.length, rows, count };
    });
    this.slots = slots;
    this.count = this.parts.reduce((sum, { count }) => sum + count, 0);
  }

  partOf(slot: number): SelectedRows {
    let low = 0;
    for (let high = this.parts.length - 1; low < high;) {
      const middle = (low + high + 1) >>> 1;
      if (this.parts[middle]!.start <= slot) low = middle;
      else high = middle - 1;
    }
    return this.parts[low]!;
  }

  idOf(slot: number): string {
    const part = this.partOf(slot);
    const [keys, numbers] = idsOf(part);
    return keys.keyAt(numbers[slot - part.start]!);
  }

  /**
   * Yields the selected slots whose score is above `floor`: the best first, and equal ones by their ids, so that all nodes
   * return the same results. `refine` may replace the score of the next slot, and returns whether it did.
   */
  *bestFirst(
    scores: Float32Array | Float64Array,
    floor: number,
    refine?: (slot: number) => boolean,
  ): Generator<number, void> {
    const heap = new Heap(
      (left, right) =>
        scores[left]! > scores[right]! ||
        (scores[left] === scores[right] && this.compareIds(left, right) < 0),
    );
    // Few searches get past the best slots, so the others are only sorted when they are needed.
    const sample = Float64Array.from(
      { length: this.slots / SAMPLED_SLOTS },
      (_, at) => scores[at * SAMPLED_SLOTS]!,
    ).sort();
    const waiting = this.parts.map(({ rows }) => rows.slice());
    for (let rank = FIRST_RANK, low = Infinity; low > floor; rank *= 4) {
      low = Math.max(floor, sample.at(-rank) ?? floor);
      heap.addAll(this.takeAbove(waiting, scores, low));
      while (heap.top !== undefined && (scores[heap.top]! > low || low === floor)) {
        if (refine?.(heap.top) === true) heap.lowerTop();
        else yield heap.pop();
      }
    }
  }

  private takeAbove(
    waiting: readonly Uint8Array[],
    scores: Float32Array | Float64Array,
    low: number,
  ): number[] {
    const slots: number[] = [];
    this.parts.forEach(({ start }, part) => {
      const rows = waiting[part]!;
      for (let row = 0; row < rows.length; row++) {
        if (scores[start + row]! <= low || rows[row] === 0) continue;
        rows[row] = 0;
        slots.push(start + row);
      }
    });
    return slots;
  }

  private compareIds(left: number, right: number): number {
    const [one, other] = [this.partOf(left), this.partOf(right)];
    const at = idsOf(one)[1][left - one.start]!;
    const otherAt = idsOf(other)[1][right - other.start]!;
    return one === other ? at - otherAt : idsOf(one)[0].compareKeys(at, idsOf(other)[0], otherAt);
  }
}

function idsOf(part: SelectedRows): NonNullable<SelectedRows['ids']> {
  return (part.ids ??= [new Dictionary(part.segment, 'ids'), part.segment.column('id numbers', Uint32Array)]);
}
