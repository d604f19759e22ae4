import { lanesOf } from './lanes';

test('a branch has its own lane until it joins its parent', () => {
  const steps = ['da', 'cb', 'ba', 'a'].map(([key, parent]) => ({ key: key!, parent }));
  expect(lanesOf(steps)).toEqual([
    { own: 0, ending: [], passing: [], hasParent: true },
    { own: 1, ending: [], passing: [0], hasParent: true },
    { own: 1, ending: [1], passing: [0], hasParent: true },
    { own: 0, ending: [0, 1], passing: [], hasParent: false },
  ]);
});
