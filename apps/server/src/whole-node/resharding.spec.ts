import { setImmediate } from 'node:timers/promises';
import { Resharding } from './resharding';

test('a change of SHARDS is not complete while a group that must move is closed for its repair', async () => {
  const manifests = [
    { groups: [{ group: 0 }, { group: 1 }], closedGroups: [2] },
    { groups: [{ group: 0 }], closedGroups: [] },
  ];
  const shards = {
    areSeveral: true,
    own: 0,
    each: (run: (shard: number) => unknown) => Promise.all([0, 1].map(run)),
    call: (shard: number) => Promise.resolve(manifests[shard]),
  };
  const engine = { cluster: { view: () => Promise.resolve({ nodes: [] }) } };
  const parts = [engine, { shards: 2 }, { info: () => undefined }, shards, { isDraining: true }];
  const resharding = new Resharding(...(parts as unknown as ConstructorParameters<typeof Resharding>));

  await resharding.onApplicationBootstrap();
  await setImmediate();
  expect(resharding.checks).toEqual([{ name: 'shards', ok: true, detail: 'waiting for a repair' }]);
});
