import { Overlay } from './overlay';
import type { StateReader } from './state-reader';

/** Returns every key of up to `length` bytes from 0 to 2, in ascending order. */
function keysAfter(prefix: readonly number[], length: number): Buffer[] {
  if (prefix.length === length) return [];
  return [0, 1, 2].flatMap((byte) => [
    Buffer.from([...prefix, byte]),
    ...keysAfter([...prefix, byte], length),
  ]);
}

test('returns the pending writes of any range in order', () => {
  const keys = keysAfter([], 4);
  const overlay = new Overlay({} as StateReader);
  for (const key of [...keys].reverse()) overlay.put(key, key);
  const wrong = keys.flatMap((gte, start) =>
    keys.filter((lt, end) => {
      const found = overlay.within({ gte, lt }).map(({ key }) => key.join());
      return (
        found.join(' ') !==
        keys
          .slice(start, end)
          .map((key) => key.join())
          .join(' ')
      );
    }),
  );
  expect(wrong).toEqual([]);
});
