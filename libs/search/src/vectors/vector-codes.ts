import { crc32 } from 'node:zlib';
import type { Content } from '../segments/draft';
import type { Columns, Segment } from '../segments/segment';
import { LANES } from './kernels';
import { quantize, rotate } from './quantize';
import type { VectorSpace } from './space';

/** The largest value of a byte code. The sum of 4,096 of its products with those of a query fits into 32 bits. */
const BYTE_STEPS = 127;
const FINE_STEPS = 32_767;
const ROW_BYTES = 250;

/** Numbers per row in both columns of measures (scale, length, error), in `checksums` (code, vector) and in `factors`. */
export const MEASURES = 3;
export const CHECKSUMS = 2;
export const FACTORS = 3;

/**
 * The vectors of a draft, as three codes; see FORMAT.md. The fine code has 16 bits for each dimension, and never changes.
 * Each segment derives a byte and a bit from it, relative to its own center. So merges add no error, and the center has
 * nothing of removed rows.
 */
export class VectorCodes implements Content {
  private readonly codes: Int16Array[] = [];
  private readonly measures: number[] = [];
  private readonly checksums: number[] = [];
  private rotated: Float64Array | undefined;

  constructor(private readonly space: VectorSpace) {}

  get bytes(): number {
    return this.codes.length * (ROW_BYTES + 2 * this.space.width);
  }

  add(body: unknown): boolean {
    const vector = this.space.vectorOf(body);
    if (vector === undefined) return false;
    const code = new Int16Array(this.space.width);
    this.rotated ??= new Float64Array(code.length);
    const { scale, length, error } = quantize(rotate(vector, this.rotated), code, FINE_STEPS);
    this.codes.push(code);
    this.measures.push(scale, length, error);
    this.checksums.push(crc32(code), crc32(vector));
    return true;
  }

  copy(segment: Segment, rows: Int32Array): void {
    const { width } = this.space;
    const codes = segment.column('fine codes', Int16Array, false);
    const measures = segment.column('measures', Float64Array);
    const checksums = segment.column('checksums', Uint32Array);
    rows.forEach((kept, row) => {
      if (kept < 0) return;
      this.codes.push(codes.subarray(row * width, (row + 1) * width));
      this.measures.push(...measures.subarray(row * MEASURES, (row + 1) * MEASURES));
      this.checksums.push(...checksums.subarray(row * CHECKSUMS, (row + 1) * CHECKSUMS));
    });
  }

  finish(columns: Columns): void {
    const { width } = this.space;
    const rows = this.codes.length;
    const fineCodes = new Int16Array(rows * width);
    const center = new Float64Array(width);
    this.codes.forEach((code, row) => {
      fineCodes.set(code, row * width);
      const share = this.measures[row * MEASURES]! / rows;
      for (let at = 0; at < width; at++) center[at]! += share * code[at]!;
    });
    const bytes = new Int8Array(rows * width);
    const byteMeasures = new Float64Array(rows * MEASURES);
    const signs = new Uint8Array((Math.ceil(rows / LANES) * LANES * width) / 8);
    const factors = new Float64Array(rows * FACTORS);
    const rest = new Float64Array(width);
    this.codes.forEach((code, row) => {
      const step = this.measures[row * MEASURES]!;
      for (let at = 0; at < width; at++) rest[at] = code[at]! * step - center[at]!;
      const { scale, length, error } = quantize(rest, bytes.subarray(row * width), BYTE_STEPS);
      byteMeasures.set([scale, length, error], row * MEASURES);
      factors.set(writeSigns(row, rest, center, signs), row * FACTORS);
    });
    columns.set('fine codes', fineCodes).set('measures', new Float64Array(this.measures));
    columns.set('checksums', new Uint32Array(this.checksums)).set('center', center);
    columns.set('byte codes', bytes).set('byte measures', byteMeasures);
    columns.set('signs', signs).set('factors', factors);
  }
}

/**
 * Stores the signs of a row's distance from the center, as in RaBitQ (Gao and Long, 2024). Returns its factors: the dot
 * product of that distance and the center, the value of a sign, and the standard error for a query of the length 1.
 */
function writeSigns(row: number, rest: Float64Array, center: Float64Array, signs: Uint8Array): number[] {
  const width = rest.length;
  const start = ((row - (row % LANES)) * width) / 8 + (row % LANES);
  let [offset, squares, sum] = [0, 0, 0];
  for (let first = 0; first < width; first += 8) {
    let byte = 0;
    for (let bit = 0; bit < 8; bit++) {
      const value = rest[first + bit]!;
      byte |= Number(value > 0) << bit;
      offset += value * center[first + bit]!;
      squares += value * value;
      sum += Math.abs(value);
    }
    signs[start + (first / 8) * LANES] = byte;
  }
  const value = squares / sum || 0;
  return [offset, value, Math.sqrt(Math.max(0, value * value - squares / width))];
}
