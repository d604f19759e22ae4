// Turns candidates into rankings. Objects are only read while their candidates can still enter.
import { compareUtf8 } from '#codec';
import type { Reading } from '../query';
import type { Candidate } from '../segments/selection';
import type { Found, FoundObjects } from './found-objects';

export interface Ranked {
  readonly id: string;
  readonly score: number;
}

/** The most candidates that are read together, unless the ranking is longer. */
const BATCH = 256;
/** Further candidates in the first batch, which usually save a second one. */
const SPARE = 10;

/** Sorts the best first. Ids order equal scores, so that all nodes return the same results. */
export function sorted<One extends Ranked>(ranked: One[]): One[] {
  return ranked.sort((left, right) => right.score - left.score || compareUtf8(left.id, right.id));
}

/** Returns the first `depth` candidates that meet the `where`; without `objects`, all do. Their scores and order must be final. */
export function* firstMatching(
  candidates: Iterator<Candidate>,
  depth: number,
  objects: FoundObjects | undefined,
): Reading<readonly Ranked[]> {
  const ranked: Ranked[] = [];
  for (let size = depth; ranked.length < depth; size = Math.max(size, Math.min(2 * size, BATCH))) {
    const batch = take(candidates, size, -Infinity);
    if (objects === undefined) return [...batch.values()];
    if (batch.size === 0) break;
    yield* objects.each(
      [...batch.keys()],
      (found) => objects.matches(found) && ranked.push(batch.get(found.id)!),
    );
  }
  return sorted(ranked).slice(0, depth);
}

/** Returns the best `depth` objects by `scoreOf`. The scores of the candidates are upper bounds, the highest first. */
export function* bestScoring(
  candidates: Iterator<Candidate>,
  depth: number,
  objects: FoundObjects,
  scoreOf: (found: Found) => number | undefined,
): Reading<readonly Ranked[]> {
  let ranked: Ranked[] = [];
  // Copies of one vector have equal bounds, so their number would otherwise set the time of the search.
  const copies = new Map<string, number>();
  const keyOf = ({ score, fingerprint, id }: Candidate): string => `${score} ${fingerprint ?? id}`;
  const isUseful = (candidate: Candidate): boolean => (copies.get(keyOf(candidate)) ?? 0) < depth;
  for (let size = depth + SPARE; ; size = Math.max(size, Math.min(4 * size, BATCH))) {
    const batch = take(candidates, size, ranked[depth - 1]?.score ?? -Infinity, isUseful);
    yield* objects.each([...batch.keys()], (found) => {
      const score = objects.matches(found) ? scoreOf(found) : undefined;
      if (score === undefined) return;
      ranked.push({ id: found.id, score });
      const key = keyOf(batch.get(found.id)!);
      copies.set(key, (copies.get(key) ?? 0) + 1);
    });
    ranked = sorted(ranked).slice(0, depth);
    if (batch.size < size) return ranked;
  }
}

/** Returns up to `size` candidates by their ids. Returns fewer only if no further one reaches `floor`. */
function take(
  candidates: Iterator<Candidate>,
  size: number,
  floor: number,
  isUseful?: (candidate: Candidate) => boolean,
): ReadonlyMap<string, Candidate> {
  const batch = new Map<string, Candidate>();
  while (batch.size < size) {
    const next = candidates.next();
    if (next.done === true || next.value.score < floor) break;
    if (isUseful?.(next.value) !== false) batch.set(next.value.id, next.value);
  }
  return batch;
}
