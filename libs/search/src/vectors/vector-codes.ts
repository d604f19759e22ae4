import { crc32 } from 'node:zlib';
import type { Content } from '../segments/draft';
import type { Columns, Segment } from '../segments/segment';
import { LANES } from './kernels';
import { quantize, rotate } from './quantize';
import type { VectorSpace } from './space';

/** The largest value of a code. The sum of 4,096 of its products with those of a query fits into 32 bits. */
const ROW_STEPS = 127;
const ROW_BYTES = 250;

/** Numbers per row in the columns `measures` (scale, length, error), `checksums` (code, vector) and `factors`. */
export const MEASURES = 3;
export const CHECKSUMS = 2;
export const FACTORS = 3;

/** The vectors of a draft, as two codes: a byte for each dimension, and a bit. See FORMAT.md. */
export class VectorCodes implements Content {
  private readonly codes: Int8Array[] = [];
  private readonly measures: number[] = [];
  private readonly checksums: number[] = [];
  private rotated: Float64Array | undefined;

  constructor(private readonly space: VectorSpace) {}

  get bytes(): number {
    return this.codes.length * (ROW_BYTES + this.space.width);
  }

  add(body: unknown): boolean {
    const vector = this.space.vectorOf(body);
    if (vector === undefined) return false;
    const code = new Int8Array(this.space.width);
    this.rotated ??= new Float64Array(code.length);
    const { scale, length, error } = quantize(rotate(vector, this.rotated), code, ROW_STEPS);
    this.codes.push(code);
    this.measures.push(scale, length, error);
    this.checksums.push(crc32(code), crc32(vector));
    return true;
  }

  copy(segment: Segment, rows: Int32Array): void {
    const { width } = this.space;
    const codes = segment.column('codes', Int8Array, false);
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
    const codes = new Int8Array(rows * width);
    const center = new Float64Array(width);
    this.codes.forEach((code, row) => {
      codes.set(code, row * width);
      const share = this.measures[row * MEASURES]! / rows;
      for (let at = 0; at < width; at++) center[at]! += share * code[at]!;
    });
    const signs = new Uint8Array((Math.ceil(rows / LANES) * LANES * width) / 8);
    const factors = new Float64Array(rows * FACTORS);
    for (let row = 0; row < rows; row++) factors.set(this.writeSigns(row, center, signs), row * FACTORS);
    columns.set('codes', codes).set('center', center).set('signs', signs).set('factors', factors);
    columns
      .set('measures', new Float64Array(this.measures))
      .set('checksums', new Uint32Array(this.checksums));
  }

  /**
   * Stores the signs of a row's distance from the center, as in RaBitQ (Gao and Long, 2024). Returns its factors: the dot
   * product of that distance and the center, the value of a sign, and the standard error for a query of the length 1.
   */
  private writeSigns(row: number, center: Float64Array, signs: Uint8Array): readonly number[] {
    const code = this.codes[row]!;
    const scale = this.measures[row * MEASURES]!;
    const width = code.length;
    const start = ((row - (row % LANES)) * width) / 8 + (row % LANES);
    let [offset, squares, sum] = [0, 0, 0];
    for (let first = 0; first < width; first += 8) {
      let byte = 0;
      for (let bit = 0; bit < 8; bit++) {
        const rest = code[first + bit]! * scale - center[first + bit]!;
        byte |= Number(rest > 0) << bit;
        offset += rest * center[first + bit]!;
        squares += rest * rest;
        sum += Math.abs(rest);
      }
      signs[start + (first / 8) * LANES] = byte;
    }
    const value = squares / sum || 0;
    return [offset, value, Math.sqrt(Math.max(0, value * value - squares / width))];
  }
}
