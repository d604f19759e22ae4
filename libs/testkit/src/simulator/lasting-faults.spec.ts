import { simulate } from './simulate';

/** Goal: nodes make progress while a fault lasts. Method: a short run with each lasting fault. */
test.each(['lastingSlowDisk', 'lastingBrokenLink'] as const)(
  'nodes serve during a %s',
  async (trait) => {
    const report = await simulate({ seed: 5, steps: 1_000, traits: [trait], faults: ['slowDisk'] });
    expect(report).toMatchObject({ passed: true });
  },
  300_000,
);
