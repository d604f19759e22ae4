import { hashOf, homeGroupIds, homeOf, nameInHome } from './default-group';

test('the hash never changes, because stored namespaces would no longer be found', () => {
  expect(['agent://objects', 'agent://tasks'].map(hashOf)).toEqual([2_071_800_843, 694_087_298]);
});

test.each([2, 3, 12, 16])('similar names are spread evenly over %i groups', (groups) => {
  const homes = Array.from({ length: 1_000 * groups }, (_, at) => homeOf(`agent://user-${at}`, groups));
  for (const group of homeGroupIds(groups)) {
    expect(Math.abs(homes.filter((home) => home === group).length - 1_000)).toBeLessThan(120);
    expect(homeOf(nameInHome(group), groups)).toBe(group);
  }
});
