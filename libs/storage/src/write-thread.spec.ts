// Goal: a write that its thread never completes doesn't block the node indefinitely.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { DEFAULT_STATE_MEMORY as memory } from './rocks-options';
import { RocksStateStore } from './rocks-state-store';
import { type BackgroundWriter, backgroundWriter, WriteHung } from './write-thread';

const [KEY, VALUE] = [Uint8Array.of(1), Uint8Array.of(2)];

let folder: string;
beforeEach(() => (folder = mkdtempSync(join(tmpdir(), 'write-thread-'))));
afterEach(() => {
  jest.restoreAllMocks();
  rmSync(folder, { recursive: true });
});

async function start(writer: BackgroundWriter): Promise<void> {
  while (!writer.start({ puts: [[KEY, VALUE]], deletes: [] })) await setTimeout(5);
}

it('reports the write of a thread that has ended as failed, and starts another thread', async () => {
  const store = await RocksStateStore.open(folder, { memory, create: true });
  const writer = backgroundWriter(folder, memory);
  const ended = new Promise((resolve) => {
    jest.spyOn(Worker.prototype, 'postMessage').mockImplementationOnce(function (this: Worker) {
      resolve(this.terminate());
    });
  });
  await start(writer);
  await ended;
  expect(writer.finish()).toBe(false);
  await start(writer);
  expect(writer.finish()).toBe(true);
  expect(store.get(KEY)).toEqual(VALUE);
  writer.close();
  await store.close();
}, 60_000);

it('gives up a write that hangs on the disk', async () => {
  // The thread waits for this pipe when it opens the database.
  execFileSync('mkfifo', [join(folder, 'CURRENT')]);
  const onHung = jest.fn();
  const writer = backgroundWriter(folder, memory, onHung);
  await start(writer);
  const wait = jest.spyOn(Atomics, 'wait').mockReturnValue('timed-out');
  expect(() => writer.finish()).toThrow(WriteHung);
  expect(onHung).toHaveBeenCalledTimes(1);
  wait.mockRestore();
  // Any later attempt to open the file must not wait again.
  const pipe = await open(join(folder, 'CURRENT'), 'w');
  rmSync(join(folder, 'CURRENT'));
  await pipe.close();
  writer.finish();
  writer.close();
}, 60_000);
