// Orders the vectors of an index by upper bounds of their scores. The byte codes give bounds that always hold. The signs
// give bounds that hold for 98% of the rows, from an eighth of the data; the byte code then replaces the best of these.
import { FEW_VECTORS } from '../query';
import type { Candidate, SelectedRows, Selection } from '../segments/selection';
import { dotProducts, ROWS, TABLE_STEPS, TABLES, tableSums } from './kernels';
import { quantize, type Quantized, rotate } from './quantize';
import type { VectorSpace } from './space';
import { CHECKSUMS, FACTORS, MEASURES } from './vector-codes';

const QUERY_STEPS = 4_095;
/** The distance between an estimate from signs and its bound. */
const STANDARD_ERRORS = 2;
/** Reading the code of one row costs as much as scanning this many. */
const SPARSE_ROWS = 16;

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
  /** 1 for each slot whose bound is from its byte code. */
  private readonly isRefined: Uint8Array;
  private readonly space: VectorSpace;
  private readonly rotated: Float64Array;
  private readonly steps: Int16Array;
  private readonly query: Quantized;
  private readonly code: Uint8Array;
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
    this.isRefined = new Uint8Array(selection.slots);
    this.rotated = rotate(vector, new Float64Array(space.width));
    this.steps = new Int16Array(space.width);
    this.query = quantize(this.rotated, this.steps, QUERY_STEPS);
    this.code = new Uint8Array(space.width);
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
    const { segment, start, rows } = part;
    const { width } = this.space;
    const codes = segment.column('codes', Uint8Array, isKept);
    const [measures] = this.detailsOf(part);
    for (let first = 0; first < rows.length; first += ROWS) {
      const products = dotProducts(this.steps, codes.subarray(first * width, (first + ROWS) * width));
      for (let row = first; row < first + ROWS && row < rows.length; row++)
        this.scores[start + row] = this.boundOf(products[row - first]!, measures, row);
    }
    this.isRefined.fill(1, start, start + rows.length);
  }

  scanSigns({ segment, start, rows }: SelectedRows): void {
    const { space, scores, query } = this;
    const rowBytes = space.width / 8;
    const signs = segment.column('signs', Uint8Array);
    const factors = segment.column('factors', Float64Array);
    const measures = segment.column('measures', Float64Array);
    const { product, step, lowest, distance } = fillTables(
      this.rotated,
      segment.column('center', Float64Array),
    );
    const margin = STANDARD_ERRORS * distance;
    for (let first = 0; first < rows.length; first += ROWS) {
      const sums = tableSums(space.width, signs.subarray(first * rowBytes, (first + ROWS) * rowBytes));
      for (let row = first; row < first + ROWS && row < rows.length; row++) {
        const at = row * FACTORS;
        const estimate = product + factors[at]! + factors[at + 1]! * (lowest + step * sums[row - first]!);
        // The signs are those of the byte code, so its error counts, too.
        const slack = margin * factors[at + 2]! + query.length * measures[row * MEASURES + 2]!;
        scores[start + row] = space.scoreOf(estimate + slack, query.length, measures[row * MEASURES + 1]!);
      }
    }
  }

  /** Computes the bound of a slot from its byte code. Returns `false` if that was done before. */
  refine(slot: number): boolean {
    if (this.isRefined[slot] === 1) return false;
    const { code } = this;
    const part = this.selection.partOf(slot);
    const row = slot - part.start;
    const [measures, checksums] = this.detailsOf(part);
    part.segment.readPart('codes', row * code.length, code, checksums[row * CHECKSUMS]!);
    this.scores[slot] = this.boundOf(dotProducts(this.steps, code)[0]!, measures, row);
    this.isRefined[slot] = 1;
    return true;
  }

  private boundOf(product: number, measures: Float64Array, row: number): number {
    const { query } = this;
    const length = measures[row * MEASURES + 1]!;
    const error = measures[row * MEASURES + 2]!;
    // By the Cauchy-Schwarz inequality, quantizing changes a dot product by at most this much.
    const slack = query.length * error + query.error * (length + error);
    return this.space.scoreOf(
      product * query.scale * measures[row * MEASURES]! + slack,
      query.length,
      length,
    );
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

/**
 * Fills the tables for a query's `distance` from the center of a segment. Its dot product with a row's signs is then
 * `lowest + step × sum`. `product` is the dot product of the query and the center.
 */
function fillTables(
  query: Float64Array,
  center: Float64Array,
): { product: number; distance: number; lowest: number; step: number } {
  let [product, squares, lowest, widest] = [0, 0, 0, 0];
  for (let first = 0; first < query.length; first += 4) {
    let range = 0;
    for (let at = first; at < first + 4; at++) {
      const rest = query[at]! - center[at]!;
      product += query[at]! * center[at]!;
      squares += rest * rest;
      range += Math.abs(rest);
    }
    lowest -= range;
    widest = Math.max(widest, range);
  }
  const unit = widest > 0 ? TABLE_STEPS / widest : 0;
  for (let first = 0; first < query.length; first += 4) {
    // Entry 0 has four negative signs. Each further bit turns one of them.
    SUMS[0] = 0.5;
    for (let at = first; at < first + 4; at++) SUMS[0] += Math.max(0, center[at]! - query[at]!) * unit;
    for (let bit = 0; bit < 4; bit++) {
      const change = (query[first + bit]! - center[first + bit]!) * unit;
      for (let entry = 0; entry < 1 << bit; entry++) SUMS[entry + (1 << bit)] = SUMS[entry]! + change;
    }
    for (let entry = 0; entry < 16; entry++) TABLES[4 * first + entry] = SUMS[entry]!;
  }
  return { product, distance: Math.sqrt(squares), lowest, step: (2 * widest) / TABLE_STEPS };
}

const SUMS = new Float64Array(16);
