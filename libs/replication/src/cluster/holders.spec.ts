import { memberId } from '#contracts';
import type { Directory } from './directory';
import { roundTripToRegionOf } from './holders';

test('a node that was not measured is as far away as the nearest node of its region', () => {
  const regions = ['eu', 'eu', 'us', 'us', 'us', 'ap'];
  const measured = [undefined, 30, 90, 80];
  const nodes = new Map(regions.map((region, at) => [at + 1, { member: at + 1, region }]));
  const context = {
    directory: { nodes } as unknown as Directory,
    region: 'eu',
    roundTripMs: (member: number) => measured[member - 1],
  };
  expect([1, 5, 6].map((member) => roundTripToRegionOf(memberId(member), context))).toEqual([
    undefined,
    80,
    undefined,
  ]);
});
