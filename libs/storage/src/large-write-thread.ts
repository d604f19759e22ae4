import type { Worker } from 'node:worker_threads';
import type { WriteSet } from '#state-machine';
import { encodeRows, type LargeJob, type LargeResult, startWorker } from './write-thread';

/**
 * All states of a process share one thread for large writes, which starts with the first of them. It is not the thread of the
 * small batches, because the main thread sometimes blocks until one of those has ended.
 */
let thread: Worker | undefined;
/** Ends the posted jobs, in their order. */
const running: ((failure: Error | undefined) => void)[] = [];

/** Stores writes atomically in a database that this process has opened. Resolves with the failure, if any. */
export function storeLargeWrite(
  target: Omit<LargeJob, 'rows' | 'labels'>,
  writes: WriteSet,
): Promise<Error | undefined> {
  const worker = (thread ??= startThread());
  const [rows, labels] = [encodeRows(writes).slice(), new Uint8Array(writes.labels ?? [])];
  worker.postMessage({ ...target, rows, labels } satisfies LargeJob, [rows.buffer, labels.buffer]);
  worker.ref();
  return new Promise((resolve) => running.push(resolve));
}

function startThread(): Worker {
  const worker = startWorker();
  worker.on('message', (result: LargeResult | 'ready') => {
    if (result === 'ready') return;
    running.shift()?.(result.failure === undefined ? undefined : new Error(result.failure));
    if (running.length === 0) worker.unref();
  });
  worker.on('error', (error: Error) => {
    thread = undefined;
    for (const end of running.splice(0)) end(error);
  });
  return worker;
}
