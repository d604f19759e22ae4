/** Goal: a move whose copies keep failing counts as failing. Method: its job in simulated time, with scripted attempts. */
import { SimJobs } from '#testkit';
import { NamespaceMover, type NamespaceMoverOptions } from './namespace-mover';

test('the cancellation of a failed copy neither hides its error nor ends the backoff', async () => {
  const jobs = new SimJobs();
  const document = { ns: 'app', group: 1, movingTo: 2, generation: 0, erasing: [], purging: [] };
  const target = { isReadyLeader: true };
  let copies = 0;
  let hasBegun = false;
  const attempt = () => {
    hasBegun = !hasBegun;
    if (!hasBegun) return Promise.resolve('restarted');
    copies++;
    return Promise.reject(new Error('EIO'));
  };
  new NamespaceMover({
    jobs,
    arrivals: { attempt },
    writer: { refreshed: () => Promise.resolve() },
    driver: { get: (group: number) => (group === 2 ? target : undefined) },
    directory: {
      unsettled: () => [document],
      namespaces: new Map([['app', document]]),
      groups: new Map([[2, { forming: false, voters: [1] }]]),
    },
  } as unknown as NamespaceMoverOptions);
  for (let tick = 0; tick < 40; tick++) {
    await jobs.advance(500);
    expect(jobs.report()).toMatchObject([{ key: 'app', state: 'failing', lastError: 'EIO' }]);
  }
  expect([copies, jobs.warnings.length]).toEqual([6, 1]);
});
