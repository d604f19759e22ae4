// Goal: a crash leaves a prefix of the writes, also if some have skipped RocksDB's log. Method: a copy of the open folder
// has the same files as the folder of a killed process.
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { WriteSet } from '#state-machine';
import { DEFAULT_STATE_MEMORY as memory } from './rocks-options';
import { RocksStateStore } from './rocks-state-store';
import { type BackgroundWriter, backgroundWriter } from './write-thread';

let root: string;
let store: RocksStateStore;
let thread: BackgroundWriter;

beforeEach(async () => {
  root = mkdtempSync(join(tmpdir(), 'rocks-log-'));
  store = await RocksStateStore.open(join(root, 'open'), { memory, create: true });
  thread = backgroundWriter(join(root, 'open'), memory, store.log);
});
afterEach(async () => {
  thread.close();
  await store.close();
  rmSync(root, { recursive: true });
});

const numbered = (number: number, rows = 1): WriteSet => ({
  puts: Array.from({ length: rows }, (_, at) => [Uint8Array.of(number, at >> 8, at), Uint8Array.of(1)]),
  deletes: [],
});

async function writeInThread(writes: WriteSet): Promise<void> {
  while (!thread.start(writes)) await nextTurn();
  expect(thread.finish()).toBe(true);
}

async function writeLarge(writes: WriteSet): Promise<void> {
  const steps = store.writeInSteps(writes, () => undefined);
  while (!steps.next().done) await nextTurn();
}

/** Returns the numbers of the writes that a crash at this moment would keep. */
async function afterCrash(): Promise<number[]> {
  const copy = mkdtempSync(join(root, 'killed-'));
  cpSync(join(root, 'open'), copy, { recursive: true });
  const opened = await RocksStateStore.open(copy, { memory, create: false });
  const keys = Array.from(opened.scan({ gte: Uint8Array.of(0), lt: Uint8Array.of(255) }), ([key]) => key[0]);
  await opened.close();
  return [...new Set(keys)] as number[];
}

it('keeps no write behind a batch that has skipped the log, until a flush', async () => {
  await writeInThread(numbered(1, 699));
  await writeInThread(numbered(2, 700));
  store.write(numbered(3));
  await writeInThread(numbered(4));
  await writeLarge(numbered(5));
  expect(await afterCrash()).toEqual([1]);

  await store.flush();
  store.write(numbered(6));
  await writeInThread(numbered(7));
  expect(await afterCrash()).toEqual([1, 2, 3, 4, 5, 6, 7]);
}, 120_000);

it('does not resume the log after a flush that may lack a write', async () => {
  await writeInThread(numbered(1, 700));
  const flushed = store.flush();
  store.write(numbered(2));
  await flushed;
  store.write(numbered(3));
  expect([[1], [1, 2]]).toContainEqual(await afterCrash());
}, 120_000);
