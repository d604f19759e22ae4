// Finds the effects in the log of a scripted worker that a chain of retries should not have called.
import type { Effect } from './run-workers';

/** A run of a chain, with the `from_step` of the retry that has sent it. */
export interface Link {
  readonly id: string;
  readonly fromStep?: string | undefined;
}

/**
 * Returns the calls that repeat a stored effect or change its key. The log must have only the effects of this chain and
 * its children. A retry from a step may repeat the effects that were stored after that step's first call. It may also
 * start a child over, with other keys.
 */
export function repeatedEffects(log: readonly Effect[], chain: readonly Link[]): string[] {
  const rankOf = (run: string): number => chain.findIndex(({ id }) => id === run);
  const mayRepeat = (storedAt: number, { run }: Effect): boolean => {
    const earlier = log[storedAt]!.run;
    if (rankOf(run) < 0) return run !== earlier && chain.some(({ fromStep }) => fromStep !== undefined);
    const retries = chain.slice(rankOf(earlier) + 1, rankOf(run) + 1);
    // The log has no call of a child, so such a step permits any repetition.
    return retries.some(
      ({ fromStep }) => fromStep !== undefined && log.findIndex(({ name }) => name === fromStep) < storedAt,
    );
  };

  const problems: string[] = [];
  const lastCalls = new Map<string, { readonly at: number; storedAt?: number }>();
  for (const [at, effect] of log.entries()) {
    const { name, key, run } = effect;
    const last = lastCalls.get(name);
    if (key === 'stored') {
      if (last) last.storedAt ??= at;
      continue;
    }
    if (last?.storedAt !== undefined && !mayRepeat(last.storedAt, effect))
      problems.push(`${name} is called again after its result was stored`);
    const mayHaveNewKey = last !== undefined && rankOf(run) < 0 && mayRepeat(last.at, effect);
    if (last && log[last.at]!.key !== key && !mayHaveNewKey) problems.push(`${name} has another key`);
    lastCalls.set(name, { at });
  }
  return problems;
}
