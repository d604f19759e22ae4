/**
 * Returns the options of fast-check for a slow property. It tries a fifth of `runs` with its own seed, and all of them with
 * the seed in `PROPERTY_SEED`, which the full set of checks sets.
 */
export function propertyRuns(seed: number, runs: number): { seed: number; numRuns: number } {
  const chosen = process.env['PROPERTY_SEED'];
  return chosen ? { seed: Number(chosen), numRuns: runs } : { seed, numRuns: Math.ceil(runs / 5) };
}
