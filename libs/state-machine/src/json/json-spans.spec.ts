import * as fc from 'fast-check';
import { encodeUtf8 } from '#codec';
import { JsonPaths } from './json-paths';
import { findValue } from './json-spans';
import type { SingularPath } from './singular-path';

/** Returns the value at a path, or `undefined` if there is none. */
function valueAt(value: unknown, path: SingularPath): unknown {
  let found = value;
  for (const step of path) {
    if (typeof found !== 'object' || found === null) return undefined;
    if (Array.isArray(found)) {
      if (typeof step !== 'number') return undefined;
      found = found[step < 0 ? found.length + step : step] as unknown;
    } else {
      if (typeof step !== 'string' || !Object.hasOwn(found, step)) return undefined;
      found = (found as Record<string, unknown>)[step];
    }
  }
  return found;
}

const names = fc.constantFrom('a', '"', '\\', 'ü', '__proto__');
const { body } = fc.letrec((tie) => ({
  body: fc.oneof(
    { maxDepth: 4 },
    fc.oneof(fc.integer(), fc.constantFrom(true, null, 0.5), names),
    fc.array(tie('body'), { maxLength: 4 }),
    // Built from text, so that `__proto__` is a member like any other.
    fc.dictionary(names, tie('body'), { minKeys: 2, maxKeys: 4 }).map(
      (members) =>
        JSON.parse(
          `{${Object.entries(members)
            .map(([k, v]) => `${JSON.stringify(k)}:${JSON.stringify(v)}`)
            .join()}}`,
        ) as unknown,
    ),
  ),
}));

/**
 * Goal: a value is found in JSON text exactly where parsing the text would find it. Method: random bodies and paths.
 */
test('a path selects the same value in text as in parsed JSON', () => {
  const path = fc.array(fc.oneof(names, fc.integer({ min: -2, max: 2 })), { maxLength: 3 });
  let found = 0;
  fc.assert(
    fc.property(fc.array(body, { minLength: 2, maxLength: 4 }), path, (value, steps) => {
      // As in a stored object: other fields precede and follow the body.
      const json = encodeUtf8(`{"body":${JSON.stringify(value)},"tags":{}}`);
      const span = findValue(json, 8, steps);
      const actual =
        span && (JSON.parse(Buffer.from(json.subarray(span.start, span.end)).toString()) as unknown);
      expect(JSON.stringify(actual)).toBe(JSON.stringify(valueAt(value, steps)));
      if (steps.length > 0 && span) found++;
    }),
    { seed: 7, numRuns: 2_000 },
  );
  expect(found).toBeGreaterThan(50);
});

test('one pass finds the same values for several paths as a search for each', () => {
  const path = fc.array(fc.oneof(names, fc.integer({ min: -2, max: 1 })), { maxLength: 3 });
  // The ends of large arrays are remembered.
  const element = fc.oneof(body, fc.tuple(fc.constant('x'.repeat(3_000)), body));
  fc.assert(
    fc.property(fc.array(element, { maxLength: 4 }), fc.array(path, { maxLength: 8 }), (value, paths) => {
      const json = encodeUtf8(`{"body":${JSON.stringify(value)},"tags":{}}`);
      const spans = new JsonPaths(paths).find(json, 8);
      expect(paths.map((_, at) => spans[at])).toEqual(paths.map((one) => findValue(json, 8, one)));
    }),
    { seed: 7, numRuns: 2_000 },
  );
});
