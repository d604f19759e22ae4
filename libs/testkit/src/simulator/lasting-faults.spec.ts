import { simulate } from './simulate';

/**
 * Goal: the simulator checks progress while a fault lasts. Method: a short run with each lasting fault passes, and fails
 * once the nodes don't judge their health.
 */
test.each(['lastingSlowDisk', 'lastingBrokenLink'] as const)(
  'nodes serve during a %s',
  async (trait) => {
    const options = { seed: 5, steps: 1_000, traits: [trait], faults: ['slowDisk'] } as const;
    expect(await simulate(options)).toMatchObject({ passed: true });
    expect(await simulate({ ...options, tuning: { judgesHealth: false } })).toMatchObject({
      failure: expect.stringContaining('no progress at the nodes') as string,
    });
  },
  300_000,
);
