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

// Goal: the holder of a token can't occupy a node with long chains. Method: count the accesses to the patterns.
test('narrowing does not compare all pairs of patterns', () => {
  let reads = 0;
  const counted = (text: string) => ({
    isPrefix: true,
    get text() {
      reads++;
      return text;
    },
  });
  // Each step keeps the patterns of all other steps, so that the result grows.
  const chain = [...'abcdefgh'].map((own, _, all) => ({
    namespaces: [
      ...Array.from({ length: 57 }, (_, at) => `${own}${at}/`),
      ...all.filter((other) => other !== own),
    ].map(counted),
  }));
  const [child] = narrowed([grantOf({ ns: ['*'], ops: [] })], chain);
  expect(child?.namespaces).toHaveLength(8 * 57);
  expect(reads).toBeLessThan(20_000);
});
