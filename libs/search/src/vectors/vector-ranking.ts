// Orders the vectors of an index by upper bounds of their scores. The byte codes give bounds that always hold. The signs
// give bounds that hold for 98% of the rows, from an eighth of the data; the fine codes then replace the best of either.
import { FEW_VECTORS } from '../query';
import type { Candidate, SelectedRows, Selection } from '../segments/selection';
import { dotProducts, ROWS, TABLE_STEPS, TABLES, tableSums } from './kernels';
import { quantize, rotate } from './quantize';
import type { VectorSpace } from './space';
import { CHECKSUMS, FACTORS, MEASURES } from './vector-codes';

const QUERY_STEPS = 4_095;
/** The distance between an estimate from signs and its bound. */
const STANDARD_ERRORS = 2;
/** Reading the code of one row costs as much as scanning this many. */
const SPARSE_ROWS = 16;
const [BY_BYTE_CODE, BY_FINE_CODE] = [1, 2];

type BoundRows = (first: number, end: number) => void;

export interface VectorQuery {
  readonly space: VectorSpace;
  /** Normalized. */
  readonly vector: Float32Array;
  /** Whether no bound may be too low. Default: whether the codes of the selection fit into `cacheBytes`. */
  readonly exact: boolean | undefined;
  readonly cacheBytes: number;
}

/** Returns the selected objects with upper bounds of their scores, the highest first. */
export function vectorCandidates(selection: Selection, query: VectorQuery): Iterator<Candidate> {
  const fits = selection.count <= Math.max(FEW_VECTORS, query.cacheBytes / query.space.width);
  const bounds = new Bounds(selection, query);
  for (const part of selection.parts) {
    if (part.count === 0) continue;
    if (!(query.exact ?? fits)) bounds.scanSigns(part);
    else if (part.count * SPARSE_ROWS >= part.rows.length) bounds.scanCodes(part, fits);
    else part.rows.forEach((isSelected, row) => isSelected === 1 && bounds.refine(part.start + row));
  }
  return bounds.candidates();
}

class Bounds {
  private readonly scores: Float64Array;
  /** For each slot, the code from which {@link refine} has last computed its bound. */
  private readonly refined: Uint8Array;
  /** The signs can leave thousands of rows. Byte codes in memory rule out most, without a read of the file for each. */
  private readonly cachedBytes = new Map<SelectedRows, BoundRows>();
  private readonly space: VectorSpace;
  private readonly rotated: Float64Array;
  private readonly length: number;
  private readonly code: Int16Array;
  private readonly codeBytes: Uint8Array;
  private readonly rest: Float64Array;
  /** Held, because the cache may be too small for them. */
  private readonly details = new Map<
    SelectedRows,
    readonly [measures: Float64Array, checksums: Uint32Array]
  >();

  constructor(
    private readonly selection: Selection,
    { space, vector }: VectorQuery,
  ) {
    this.space = space;
    this.scores = new Float64Array(selection.slots);
    this.refined = new Uint8Array(selection.slots);
    this.rotated = rotate(vector, new Float64Array(space.width));
    this.length = Math.sqrt(this.rotated.reduce((sum, value) => sum + value * value, 0));
    this.code = new Int16Array(space.width);
    this.codeBytes = new Uint8Array(this.code.buffer);
    this.rest = new Float64Array(space.width);
  }

  *candidates(): Generator<Candidate> {
    const { selection, scores } = this;
    for (const slot of selection.bestFirst(scores, -Infinity, (next) => this.refine(next))) {
      const part = selection.partOf(slot);
      const fingerprint = this.detailsOf(part)[1][(slot - part.start) * CHECKSUMS + 1]!;
      yield { id: selection.idOf(slot), score: scores[slot]!, fingerprint };
    }
  }

  scanCodes(part: SelectedRows, isKept: boolean): void {
    const { segment, rows } = part;
    const codes = segment.column('byte codes', Uint8Array, isKept);
    const boundRows = this.byteBounds(part, codes);
    for (let first = 0; first < rows.length; first += ROWS)
      boundRows(first, Math.min(first + ROWS, rows.length));
  }

  /** Returns a function that computes the bounds of up to {@link ROWS} rows from their byte codes. */
  private byteBounds({ segment, start }: SelectedRows, codes: Uint8Array): BoundRows {
    const { width } = this.space;
    const byteMeasures = segment.column('byte measures', Float64Array);
    const factors = segment.column('factors', Float64Array);
    const measures = segment.column('measures', Float64Array);
    const { product, share } = this.split(segment.column('center', Float64Array));
    const steps = new Int16Array(width);
    const rest = quantize(this.rest, steps, QUERY_STEPS);
    return (first, end) => {
      const products = dotProducts(steps, codes.subarray(first * width, end * width));
      for (let row = first; row < end; row++) {
        const at = row * MEASURES;
        const error = byteMeasures[at + 2]!;
        const estimate = products[row - first]! * rest.scale * byteMeasures[at]!;
        // By the Cauchy-Schwarz inequality, quantizing changes a dot product by at most this much.
        const slack = rest.length * error + rest.error * (byteMeasures[at + 1]! + error);
        const known = product + share * factors[row * FACTORS]!;
        this.scores[start + row] = this.boundOf(known + estimate + slack, measures, row);
      }
    };
  }

  scanSigns(part: SelectedRows): void {
    const { segment, start, rows } = part;
    if (segment.isInMemory('byte codes'))
      this.cachedBytes.set(part, this.byteBounds(part, segment.column('byte codes', Uint8Array)));
    const { space, scores } = this;
    const rowBytes = space.width / 8;
    const signs = segment.column('signs', Uint8Array);
    const factors = segment.column('factors', Float64Array);
    const measures = segment.column('measures', Float64Array);
    const { product, share } = this.split(segment.column('center', Float64Array));
    const { step, lowest, length } = fillTables(this.rest);
    const margin = STANDARD_ERRORS * length;
    for (let first = 0; first < rows.length; first += ROWS) {
      const sums = tableSums(space.width, signs.subarray(first * rowBytes, (first + ROWS) * rowBytes));
      for (let row = first; row < first + ROWS && row < rows.length; row++) {
        const at = row * FACTORS;
        const estimate = factors[at + 1]! * (lowest + step * sums[row - first]!);
        const known = product + share * factors[at]!;
        scores[start + row] = this.boundOf(known + estimate + margin * factors[at + 2]!, measures, row);
      }
    }
  }

  /** Computes the bound of a slot from its next finer code. Returns `false` if there is none. */
  refine(slot: number): boolean {
    if (this.refined[slot] === BY_FINE_CODE) return false;
    const { codeBytes } = this;
    const part = this.selection.partOf(slot);
    const row = slot - part.start;
    const boundRows = this.cachedBytes.get(part);
    if (boundRows && this.refined[slot] !== BY_BYTE_CODE) {
      boundRows(row, row + 1);
      this.refined[slot] = BY_BYTE_CODE;
      return true;
    }
    const [measures, checksums] = this.detailsOf(part);
    part.segment.readPart('fine codes', row * codeBytes.length, codeBytes, checksums[row * CHECKSUMS]!);
    const product = fineProduct(this.rotated, this.code) * measures[row * MEASURES]!;
    this.scores[slot] = this.boundOf(product, measures, row, 1);
    this.refined[slot] = BY_FINE_CODE;
    return true;
  }

  /**
   * Splits the query into `share × center + rest`. Only the product of `rest` and a row's distance from the center needs
   * an estimate, so a part that all vectors have in common adds no error. `product` is that of the query and the center.
   */
  private split(center: Float64Array): { product: number; share: number } {
    const { rotated, rest } = this;
    let [product, squares] = [0, 0];
    for (let at = 0; at < center.length; at++) {
      product += rotated[at]! * center[at]!;
      squares += center[at]! * center[at]!;
    }
    const share = squares > 0 ? product / squares : 0;
    for (let at = 0; at < center.length; at++) rest[at] = rotated[at]! - share * center[at]!;
    return { product, share };
  }

  /**
   * Turns a bound of the dot product with a row's fine code into a bound of its score. A scan adds the code's error twice.
   * So copies of a vector are all refined before the first is returned, and come in the order of their ids.
   */
  private boundOf(product: number, measures: Float64Array, row: number, errors = 2): number {
    const slack = errors * this.length * measures[row * MEASURES + 2]!;
    return this.space.scoreOf(product + slack, this.length, measures[row * MEASURES + 1]!);
  }

  private detailsOf(part: SelectedRows): readonly [Float64Array, Uint32Array] {
    const { segment } = part;
    if (!this.details.has(part))
      this.details.set(part, [
        segment.column('measures', Float64Array),
        segment.column('checksums', Uint32Array),
      ]);
    return this.details.get(part)!;
  }
}

/** Four sums, because each addition would otherwise wait for the one before. */
function fineProduct(query: Float64Array, code: Int16Array): number {
  let [first, second, third, fourth] = [0, 0, 0, 0];
  for (let at = 0; at < code.length; at += 4) {
    first += query[at]! * code[at]!;
    second += query[at + 1]! * code[at + 1]!;
    third += query[at + 2]! * code[at + 2]!;
    fourth += query[at + 3]! * code[at + 3]!;
  }
  return first + second + third + fourth;
}

/** Fills the tables for a query of this `length`. Its dot product with a row's signs is then `lowest + step × sum`. */
function fillTables(query: Float64Array): { length: number; lowest: number; step: number } {
  let [squares, lowest, widest] = [0, 0, 0];
  for (let first = 0; first < query.length; first += 4) {
    let range = 0;
    for (let at = first; at < first + 4; at++) {
      squares += query[at]! * query[at]!;
      range += Math.abs(query[at]!);
    }
    lowest -= range;
    widest = Math.max(widest, range);
  }
  const unit = widest > 0 ? TABLE_STEPS / widest : 0;
  for (let first = 0; first < query.length; first += 4) {
    // Entry 0 has four negative signs. Each further bit turns one of them.
    SUMS[0] = 0.5;
    for (let at = first; at < first + 4; at++) SUMS[0] += Math.max(0, -query[at]!) * unit;
    for (let bit = 0; bit < 4; bit++) {
      const change = query[first + bit]! * unit;
      for (let entry = 0; entry < 1 << bit; entry++) SUMS[entry + (1 << bit)] = SUMS[entry]! + change;
    }
    for (let entry = 0; entry < 16; entry++) TABLES[4 * first + entry] = SUMS[entry]!;
  }
  return { length: Math.sqrt(squares), lowest, step: (2 * widest) / TABLE_STEPS };
}

const SUMS = new Float64Array(16);
