import fc from 'fast-check';
import { grantOf, narrowed, reaches } from './grants';

const NAMES = ['a', 'ab', 'abc', 'b', 'admin', 'admin://', 'admin://global'];
const grant = fc
  .subarray(['*', ...NAMES, ...NAMES.map((name) => `${name}*`)], { maxLength: 4 })
  .map((ns) => grantOf({ ns, ops: [] }));

// Goal: narrowing neither adds nor loses a namespace. Method: compare with a check of each restriction on its own.
test('a narrowed grant reaches exactly the namespaces that the grant and all restrictions reach', () => {
  fc.assert(
    fc.property(grant, fc.array(grant, { maxLength: 3 }), (parent, restrictions) => {
      const child = narrowed([parent], restrictions)[0]!;
      expect(NAMES.filter((ns) => reaches(child, ns))).toEqual(
        NAMES.filter((ns) => [parent, ...restrictions].every((one) => reaches(one, ns))),
      );
    }),
    { seed: 1, numRuns: 2_000 },
  );
});
