import type { VectorSettings } from '#contracts';
import { dotProducts, LANES, ROWS } from './dot-products';
import type { Ranked, Ranking } from './ranking';

/** The largest quantized values. The sum of 4,096 of their products fits into 32 bits. */
const ROW_STEPS = 127;
const QUERY_STEPS = 4_095;
/** Widens the error bounds, relative to a vector's length, to cover the rounding of floats. */
const ROUNDING = 1e-6;

/** The vectors of {@link ROWS} consecutive slots. */
interface Block {
  readonly exact: Float32Array;
  readonly quantized: Int8Array;
  /** The results of {@link quantize} for each row. The scale is NaN if the slot has no vector. */
  readonly scales: Float64Array;
  readonly lengths: Float64Array;
  readonly errors: Float64Array;
}

/**
 * Exact nearest-neighbour search. A pass over vectors of 8-bit integers gives an upper bound of each score. Only vectors
 * whose bound can enter the ranking are compared as floats, so the result equals that of a full comparison.
 */
export class VectorIndex {
  private readonly blocks = new Map<number, Block>();
  private readonly width: number;

  constructor(private readonly settings: VectorSettings) {
    this.width = Math.ceil(settings.dimensions / LANES) * LANES;
  }

  get bytes(): number {
    return this.blocks.size * ROWS * (5 * this.width + 40);
  }

  add(slot: number, vector: readonly number[]): void {
    const number = Math.floor(slot / ROWS);
    const block = this.blocks.get(number) ?? this.newBlock();
    this.blocks.set(number, block);
    const row = slot % ROWS;
    const exact = this.pack(vector, this.rowOf(block.exact, row));
    const { scale, length, error } = quantize(exact, this.rowOf(block.quantized, row), ROW_STEPS);
    block.scales[row] = scale;
    block.lengths[row] = length;
    block.errors[row] = error;
  }

  remove(slot: number): void {
    const number = Math.floor(slot / ROWS);
    const block = this.blocks.get(number);
    if (block === undefined) return;
    block.scales[slot % ROWS] = NaN;
    // The object may have been erased.
    for (const rows of [block.exact, block.quantized]) this.rowOf(rows, slot % ROWS).fill(0);
    if (block.scales.every(Number.isNaN)) this.blocks.delete(number);
  }

  /** Returns the packed vector of a slot, if it has one. */
  get(slot: number): Float32Array | undefined {
    const block = this.blocks.get(Math.floor(slot / ROWS));
    const row = slot % ROWS;
    return block === undefined || Number.isNaN(block.scales[row]) ? undefined : this.rowOf(block.exact, row);
  }

  /** Returns the nearest vectors of a query. */
  rank(vector: readonly number[], ranking: Ranking): readonly Ranked[] {
    const query = this.pack(vector, new Float32Array(this.width));
    const steps = new Int16Array(this.width);
    const { scale, length, error } = quantize(query, steps, QUERY_STEPS);
    const isEuclidean = this.settings.metric === 'euclidean';
    for (const [number, { exact, quantized, scales, lengths, errors }] of this.blocks) {
      const products = dotProducts(steps, quantized);
      for (let row = 0; row < ROWS; row++) {
        // By the Cauchy-Schwarz inequality, quantizing changes a dot product by at most this much.
        const slack = length * errors[row]! + error * (lengths[row]! + errors[row]!);
        const most = products[row]! * scale * scales[row]! + slack;
        const bound = isEuclidean ? closeness(length ** 2 + lengths[row]! ** 2 - 2 * most) : most;
        const slot = number * ROWS + row;
        if (bound >= ranking.floor && ranking.admits(slot, bound))
          ranking.add(slot, this.similarity(query, this.rowOf(exact, row)));
      }
    }
    return ranking.best();
  }

  /** Scores two packed vectors; higher is nearer. */
  similarity(left: Float32Array, right: Float32Array): number {
    if (this.settings.metric !== 'euclidean') return dot(left, right);
    let squares = 0;
    for (let at = 0; at < left.length; at++) squares += (left[at]! - right[at]!) ** 2;
    return closeness(squares);
  }

  /** Converts a vector to the stored form: padded, and of length 1 for the cosine metric. */
  private pack(vector: ArrayLike<number>, packed: Float32Array): Float32Array {
    packed.set(vector);
    const length = this.settings.metric === 'cosine' ? Math.sqrt(dot(packed, packed)) : 0;
    if (length > 0) for (let at = 0; at < packed.length; at++) packed[at]! /= length;
    return packed;
  }

  private rowOf<Values extends Float32Array | Int8Array>(values: Values, row: number): Values {
    return values.subarray(row * this.width, (row + 1) * this.width) as Values;
  }

  private newBlock(): Block {
    return {
      exact: new Float32Array(ROWS * this.width),
      quantized: new Int8Array(ROWS * this.width),
      scales: new Float64Array(ROWS).fill(NaN),
      lengths: new Float64Array(ROWS),
      errors: new Float64Array(ROWS),
    };
  }
}

/** Rounds a vector to multiples of `scale`. `error` is its distance from the rounded vector. */
function quantize(
  vector: Float32Array,
  into: Int8Array | Int16Array,
  steps: number,
): { scale: number; length: number; error: number } {
  let largest = 0;
  for (let at = 0; at < vector.length; at++) largest = Math.max(largest, Math.abs(vector[at]!));
  const scale = largest / steps || 1;
  let squares = 0;
  for (let at = 0; at < vector.length; at++) {
    const step = Math.floor(vector[at]! / scale + 0.5);
    into[at] = step;
    squares += (vector[at]! - step * scale) ** 2;
  }
  const length = Math.sqrt(dot(vector, vector));
  return { scale, length, error: Math.sqrt(squares) + ROUNDING * length };
}

function dot(left: Float32Array, right: Float32Array): number {
  let sum = 0;
  for (let at = 0; at < left.length; at++) sum += left[at]! * right[at]!;
  return sum;
}

function closeness(squaredDistance: number): number {
  return 1 / (1 + Math.sqrt(Math.max(0, squaredDistance)));
}
