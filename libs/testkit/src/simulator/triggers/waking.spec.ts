import { simulateTriggers } from '../simulate';

const MOST_SEEDS = 6;

/** Goal: the rules of `--triggers` have something to check. Method: run seeds until each situation has occurred. */
it('meets taken messages, joined firings, moves, forks and rewinds', async () => {
  const totals = new Map<string, number>();
  const missing = (): string[] => [...totals].flatMap(([name, count]) => (count === 0 ? name : []));
  for (let seed = 1; seed === 1 || (seed <= MOST_SEEDS && missing().length > 0); seed++) {
    const outcome = await simulateTriggers({ seed, steps: 5_000 });
    if (!outcome.passed) throw new Error(`seed ${seed}: ${outcome.failure}\n${outcome.trace}`);
    for (const [name, count] of Object.entries(outcome.report.wakes ?? {}))
      totals.set(name, (totals.get(name) ?? 0) + count);
  }
  expect(totals.size).toBeGreaterThan(0);
  expect(missing()).toEqual([]);
}, 600_000);
