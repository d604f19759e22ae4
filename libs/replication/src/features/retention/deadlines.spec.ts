import fc from 'fast-check';
import { Deadlines } from './deadlines';

test('after any changes, exactly the names with an earlier deadline are returned', () => {
  const change = fc.tuple(fc.nat(40).map(String), fc.option(fc.nat(100)), fc.nat(100));
  fc.assert(
    fc.property(fc.array(change, { maxLength: 300, size: 'max' }), (changes) => {
      const deadlines = new Deadlines();
      const model = new Map<string, number>();
      for (const [name, deadline, end] of changes) {
        if (deadline === null) deadlines.delete(name);
        else deadlines.set(name, deadline);
        model.set(name, deadline ?? Infinity);
        const expected = [...model].filter(([, due]) => due < end).map(([due]) => due);
        expect(deadlines.before(end).toSorted()).toEqual(expected.sort());
      }
    }),
    { seed: 1, numRuns: 30 },
  );
});
