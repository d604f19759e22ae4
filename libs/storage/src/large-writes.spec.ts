/** Goal: a write in steps is atomic for every kind of read. Method: read a real database between all steps. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { encodeCommand } from '#codec';
import { type Command, groupId, type LogIndex, type Term } from '#contracts';
import type { StateStore } from '#replication';
import { ApplyBatch, withLabelRows, type WriteSet } from '#state-machine';
import { applyNext, MemoryStateStore, sha256 } from '#testkit';
import { RocksStateStores } from './rocks-state-stores';

const ROWS = 5_000;
const keyOf = (at: number): Uint8Array => Uint8Array.of(1, at >> 8, at & 0xff);
const ALL = { gte: Uint8Array.of(1), lt: Uint8Array.of(2) };
/** Deletes the first row, replaces the second, and adds the others. */
const LARGE = {
  puts: Array.from({ length: ROWS }, (_, at) => [keyOf(at + 1), Uint8Array.of(2)] as const),
  deletes: [keyOf(0)],
};

let folder: string;
let store: StateStore;
const open = () => new RocksStateStores({ folder }).open(groupId(1));

beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'large-writes-'));
  store = await open();
  store.write({ puts: [0, 1].map((at) => [keyOf(at), Uint8Array.of(1)] as const), deletes: [] });
});
afterEach(async () => {
  await store.close();
  rmSync(folder, { recursive: true });
});

function begin(writes: WriteSet = LARGE) {
  let wake = (): void => undefined;
  const woken = new Promise<void>((resolve) => (wake = resolve));
  return { steps: store.writeInSteps!(writes, wake), woken };
}

function visible(): unknown {
  const pinned = store.pin(ALL);
  const values = [store.get(keyOf(1))?.[0], pinned.get(keyOf(1))?.[0]];
  pinned.close();
  return [...values, [...store.scan(ALL)].length, [...store.scan({ ...ALL, reverse: true })].length];
}

it('shows no row before its last step, and all rows after it', async () => {
  const { steps, woken } = begin();
  while (steps.next().value === 'working') expect(visible()).toEqual([1, 1, 2, 2]);
  await woken;
  // The other thread has committed the rows.
  expect(visible()).toEqual([1, 1, 2, 2]);
  const [scan, pinned] = [store.scan(ALL), store.pin(ALL)];
  expect(steps.next().done).toBe(true);
  expect(visible()).toEqual([2, 2, ROWS, ROWS]);
  expect([[...scan].length, pinned.get(keyOf(0))?.[0]]).toEqual([2, 1]);
  pinned.close();
  expect(store.openReads).toBe(0);
});

it.each([
  ['is prepared', 1, [1, 1, 2, 2]],
  ['is committed', 2, [2, 2, ROWS, ROWS]],
])('stores all rows or none if the state is closed while the write %s', async (_, count, expected) => {
  const { steps } = begin();
  for (let step = 0; step < count; step++) steps.next();
  await store.close();
  expect(() => steps.next()).toThrow('is closed');
  store = await open();
  expect(visible()).toEqual(expected);
});

it('derives the same index rows from labels as the state machine writes', async () => {
  const tagged = (count: number, value: string): Command => {
    const tags = Object.fromEntries(
      Array.from({ length: 64 }, (_, at) => [`${at}`, at < 8 ? 'same' : value]),
    );
    const fields = { op: 'put', type: 't', bodyJson: '1', tags, parents: [] } as const;
    return {
      kind: 'write',
      ns: 'a',
      operations: Array.from({ length: count }, (_, at) => ({ ...fields, id: `${at}` })),
    };
  };
  // The first entry of the batch writes index rows that the second replaces.
  const commands = [tagged(2, 'first'), tagged(100, 'second')];
  const [expected, expanded] = [new MemoryStateStore(), new MemoryStateStore()];
  const batch = new ApplyBatch(expanded, sha256, true);
  for (const [at, command] of commands.entries()) {
    applyNext(expected, command);
    batch.apply((at + 1) as LogIndex, 1 as Term, encodeCommand(command, 1));
  }
  const writes = batch.finish();
  expect(writes.puts.length + writes.deletes.length).toBeLessThan(400);
  expanded.write(withLabelRows(writes));
  const { steps, woken } = begin(writes);
  while (steps.next().value === 'working');
  await woken;
  steps.next();
  const rowsOf = (state: StateStore): string =>
    Array.from(state.scan({ gte: ALL.lt, lt: Uint8Array.of(0xff) }), (row) =>
      Buffer.concat(row).toString('hex'),
    ).join();
  expect([rowsOf(store), rowsOf(expanded)].map((rows) => rows === rowsOf(expected))).toEqual([true, true]);
});
