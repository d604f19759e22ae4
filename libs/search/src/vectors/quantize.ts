import { LIMITS } from '#contracts';

/** Widens the error bounds, relative to a vector's length, to cover the rounding of floats. */
const ROUNDING = 1e-6;

/** A fixed pseudo-random sequence of 1 and -1. Stored codes depend on it. */
const SIGNS = ((): Int8Array => {
  let state = 1;
  return Int8Array.from({ length: 2 * LIMITS.vectorDimensions }, () => {
    state = (state * 48_271) % 0x7fff_ffff;
    return state & 0x400 ? 1 : -1;
  });
})();

/**
 * Pads a vector to the length of `into`, and rotates it. That keeps lengths and dot products, and spreads large
 * components over all dimensions, so that every sign carries information.
 */
export function rotate(vector: Float32Array, into: Float64Array): Float64Array {
  into.fill(0, vector.length).set(vector);
  const size = 2 ** Math.floor(Math.log2(into.length));
  // The transform needs a power of two, so it covers both ends.
  transform(into.subarray(0, size), 0);
  if (size < into.length) transform(into.subarray(into.length - size), size);
  return into;
}

/** Flips random signs, and applies the Walsh-Hadamard transform. */
function transform(values: Float64Array, firstSign: number): void {
  const { length } = values;
  const scale = 1 / Math.sqrt(length);
  for (let at = 0; at < length; at++) values[at]! *= scale * SIGNS[firstSign + at]!;
  for (let half = 1; half < length; half *= 2)
    for (let start = 0; start < length; start += 2 * half)
      for (let at = start; at < start + half; at++) {
        const left = values[at]!;
        const right = values[at + half]!;
        values[at] = left + right;
        values[at + half] = left - right;
      }
}

export interface Quantized {
  /** The value of one step. */
  readonly scale: number;
  readonly length: number;
  /** The distance between the vector and its rounded form. */
  readonly error: number;
}

/** Rounds a vector to integers from `-steps` to `steps`. */
export function quantize(vector: Float64Array, into: Int8Array | Int16Array, steps: number): Quantized {
  let largest = 0;
  for (let at = 0; at < vector.length; at++) largest = Math.max(largest, Math.abs(vector[at]!));
  const scale = largest / steps || 1;
  let squares = 0;
  let errors = 0;
  for (let at = 0; at < vector.length; at++) {
    const value = vector[at]!;
    const step = Math.floor(value / scale + 0.5);
    into[at] = step;
    squares += value * value;
    errors += (value - step * scale) * (value - step * scale);
  }
  const length = Math.sqrt(squares);
  return { scale, length, error: Math.sqrt(errors) + ROUNDING * length };
}
