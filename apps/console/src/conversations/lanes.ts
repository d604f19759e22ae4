// Lays out steps like the graph of a Git history.
import type { Step } from './decoder';

/** Further branches share the last lane. */
const LANES = 5;

export interface Lanes {
  /** The lane of the step's dot. */
  readonly own: number;
  /** Lanes that come from above and end in the dot. */
  readonly ending: readonly number[];
  /** Lanes of other branches that pass the step. */
  readonly passing: readonly number[];
  readonly hasParent: boolean;
}

/** `steps` has children before their parents. */
export function lanesOf(steps: readonly Pick<Step, 'key' | 'parent'>[]): Lanes[] {
  /** For each lane, the step that it leads to. */
  const targets: (string | undefined)[] = [];
  return steps.map(({ key, parent }) => {
    const where = (test: (target: string | undefined) => boolean) =>
      targets.flatMap((target, lane) => (test(target) ? lane : []));
    const ending = where((target) => target === key);
    const passing = where((target) => target !== key && target !== undefined);
    const own = ending[0] ?? where((target) => target === undefined)[0] ?? targets.length;
    for (const lane of ending) targets[lane] = undefined;
    targets[own] = parent;
    const shared = (lane: number): number => Math.min(lane, LANES - 1);
    return {
      own: shared(own),
      ending: ending.map(shared),
      passing: passing.map(shared),
      hasParent: parent !== undefined,
    };
  });
}
