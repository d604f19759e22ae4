import { simulate } from './simulate';

const SEEDS = (process.env['CHECKPOINT_SEEDS'] ?? '1,3').split(',').map(Number);

/** Goal: checkpoints that are taken during faults are intact, and equal on all replicas. */
test.each(SEEDS)('a cluster with frequent checkpoints keeps all rules (seed %d)', async (seed) => {
  expect(await simulate({ seed, steps: 8_000, checkpoints: true })).toMatchObject({ passed: true });
});
