import type { Explanation, Reading, ScorePart } from '../query';
import type { VectorSpace } from '../vectors/space';
import { type Ranked, sorted } from './best-objects';
import type { FoundObjects } from './found-objects';

/** Results of each kind that are fused, unless a search requests more. */
export const FUSION_DEPTH = 100;
/** The best results are compared with each other, and each rises this share of the way to its nearest ones. */
const COMPARED_RESULTS = 40;
const NEIGHBORS = 2;
const NEIGHBOR_SHARE = 2 / 3;

export interface Explained extends Ranked {
  readonly explanation: Explanation;
}

export interface Fusion {
  /** The best `depth` results of each kind. */
  readonly byText: readonly Ranked[];
  readonly byVector: readonly Ranked[];
  readonly depth: number;
  readonly space: VectorSpace;
  readonly objects: FoundObjects;
}

/**
 * Ranks by the mean of both scores, each scaled to 0 to 1. Then raises results that resemble better ones, because similar
 * objects tend to match the same queries. docs/adr/0100-search.md compares this with other methods.
 */
export function* fuse({ byText, byVector, depth, space, objects }: Fusion): Reading<readonly Explained[]> {
  const [text, vector] = [scaled(byText, depth), scaled(byVector, depth)];
  const rank = (...kinds: readonly ReadonlyMap<string, ScorePart>[]): readonly Ranked[] =>
    sorted(
      Array.from(new Set([...text.keys(), ...vector.keys()]), (id) => ({
        id,
        score: kinds.reduce((sum, parts) => sum + (parts.get(id)?.contribution ?? 0), 0),
      })),
    );
  const neighbors = yield* raised(rank(text, vector).slice(0, COMPARED_RESULTS), space, objects);
  return rank(text, vector, neighbors).map(({ id, score }) => ({
    id,
    score,
    explanation: { text: text.get(id), vector: vector.get(id), neighbors: neighbors.get(id) },
  }));
}

/** Scales scores between the last and the first. A short list starts at 0, so that small differences stay small. */
function scaled(ranked: readonly Ranked[], depth: number): ReadonlyMap<string, ScorePart> {
  const highest = ranked[0]?.score ?? 0;
  const lowest = ranked[depth - 1]?.score ?? Math.min(0, ranked.at(-1)?.score ?? 0);
  const share = (score: number): number => (highest > lowest ? (score - lowest) / (highest - lowest) : 1);
  return new Map(ranked.map(({ id, score }) => [id, { score, contribution: share(score) / 2 }]));
}

/** No result falls, and none passes its best neighbor, so the first result stays first. */
function* raised(
  best: readonly Ranked[],
  space: VectorSpace,
  objects: FoundObjects,
): Reading<ReadonlyMap<string, ScorePart>> {
  const parts = new Map<string, ScorePart>();
  // Among few results, the nearest ones need not be similar.
  if (best.length < COMPARED_RESULTS) return parts;
  const vectors = new Map<string, Float32Array | undefined>();
  const ids = best.map(({ id }) => id);
  yield* objects.each(ids, ({ id, vector }) => vectors.set(id, vector));
  const results = best.flatMap(({ id, score }) => {
    const vector = vectors.get(id);
    return vector === undefined ? [] : { id, score, vector };
  });
  for (const own of results) {
    const lead = results
      .filter((other) => other !== own)
      .map(({ score, vector }) => ({ score, similarity: space.similarity(own.vector, vector) }))
      .sort((left, right) => right.similarity - left.similarity)
      .slice(0, NEIGHBORS)
      .reduce((sum, { score }) => sum + Math.max(0, score - own.score) / NEIGHBORS, 0);
    if (lead > 0) parts.set(own.id, { score: lead, contribution: NEIGHBOR_SHARE * lead });
  }
  return parts;
}
