/** Goal: the size of a fork is not too low if its first objects compress better than the others. */
import { memberId } from '#contracts';
import { readApplied } from '#state-machine';
import { applyNext, MemoryStateStore } from '#testkit';
import type { RowMeter } from '../../ports';
import { DEFAULT_GROUP } from '../default-group';
import { CopySizes, type CopySizesOptions } from './copy-sizes';

const NS = 'agent://mixed';
const MEMBER = memberId(1);
const OBJECT_BYTES = 200_000;
const TEXTS = 90;
const NOISES = 20;

/** Only the values that contain this text compress, and to nothing. */
const TEXT = 'x'.repeat(OBJECT_BYTES);
const NOISE = 'z'.repeat(OBJECT_BYTES);

function meter(): RowMeter {
  let bytes = 0;
  return {
    add: (_, value) => void (bytes += Buffer.from(value).includes('xxxx') ? 0 : value.length),
    size: () => ({ bytes, compactionBytes: 0 }),
  };
}

test('the bound of a fork counts unread objects as uncompressed, and its exact size reads all', async () => {
  const store = new MemoryStateStore();
  for (let at = 0; at < TEXTS + NOISES; at++) {
    const bodyJson = JSON.stringify(at < TEXTS ? TEXT : NOISE);
    const put = { op: 'put', id: `o${1_000 + at}`, type: 't', bodyJson, tags: {}, parents: [] } as const;
    applyNext(store, { kind: 'write', ns: NS, operations: [put] });
  }
  const sizes = new CopySizes({
    member: MEMBER,
    driver: { get: () => ({ hasBegun: true, store }) },
    stores: { meter },
    clock: { monotonicMs: () => 0, soon: queueMicrotask },
  } as unknown as CopySizesOptions);
  const source = { group: DEFAULT_GROUP, ns: NS, seq: readApplied(store).commitSeq };
  const bound = await sizes.of({ ...source, isBound: true }, [MEMBER]);
  const exact = await sizes.of(source, [MEMBER]);
  expect(exact.bytes).toBeGreaterThan(NOISES * OBJECT_BYTES);
  expect(exact.bytes).toBeLessThan((NOISES + 1) * OBJECT_BYTES);
  expect(bound.bytes).toBeGreaterThan(exact.bytes);
});
