import type { VectorSettings } from '#contracts';
import type { SingularPath } from '#state-machine';
import { readVector, stepsOf, valueAt } from '../bodies';
import { LANES } from './kernels';

/** The vectors of one field, and their exact scores. */
export class VectorSpace {
  /** The length of a vector with its padding. */
  readonly width: number;
  private readonly path: SingularPath;
  private readonly isEuclidean: boolean;

  constructor(private readonly settings: VectorSettings) {
    this.width = Math.ceil(settings.dimensions / LANES) * LANES;
    this.path = stepsOf(settings.path);
    this.isEuclidean = settings.metric === 'euclidean';
  }

  /** Returns the normalized vector of a body, if it has one of the right length. */
  vectorOf(body: unknown): Float32Array | undefined {
    const vector = readVector(valueAt(body, this.path));
    return vector?.length === this.settings.dimensions ? this.normalize(vector) : undefined;
  }

  /** Scales a vector to the length 1 if the metric is the cosine. */
  normalize(vector: Float32Array): Float32Array {
    const length = this.settings.metric === 'cosine' ? Math.sqrt(dot(vector, vector)) : 0;
    if (length > 0) for (let at = 0; at < vector.length; at++) vector[at]! /= length;
    return vector;
  }

  /** Scores two normalized vectors; higher is nearer. */
  similarity(left: Float32Array, right: Float32Array): number {
    if (!this.isEuclidean) return dot(left, right);
    let squares = 0;
    for (let at = 0; at < left.length; at++) squares += (left[at]! - right[at]!) ** 2;
    return closeness(squares);
  }

  /** Returns the score of two vectors with this dot product and these lengths. */
  scoreOf(product: number, left: number, right: number): number {
    return this.isEuclidean ? closeness(left * left + right * right - 2 * product) : product;
  }
}

function dot(left: Float32Array, right: Float32Array): number {
  let sum = 0;
  for (let at = 0; at < left.length; at++) sum += left[at]! * right[at]!;
  return sum;
}

function closeness(squaredDistance: number): number {
  return 1 / (1 + Math.sqrt(Math.max(0, squaredDistance)));
}
