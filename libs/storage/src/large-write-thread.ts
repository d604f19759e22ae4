import type { Worker } from 'node:worker_threads';
import { ByteWriter, sizedLength } from '#codec';
import type { WriteSet } from '#state-machine';
import {
  type CompressionJob,
  encodeRows,
  HUNG_WRITE_SECONDS,
  type LargeJob,
  type LargeResult,
  startWorker,
  WriteHung,
} from './write-thread';

/**
 * All states of a process share one thread for large writes and for compressing values, which starts with its first job. It is
 * not the thread of the small batches, because the main thread sometimes blocks until one of those has ended.
 */
let thread: Worker | undefined;
/** Ends the posted jobs, in their order. */
const running: ((failure: Error | undefined, result?: LargeResult) => void)[] = [];

/** Stores writes atomically in a database that this process has opened. Resolves with the failure, if any. */
export function storeLargeWrite(
  target: Omit<LargeJob, 'rows' | 'labels'>,
  writes: WriteSet,
): Promise<Error | undefined> {
  const worker = (thread ??= startThread());
  const [rows, labels] = [encodeRows(writes).slice(), new Uint8Array(writes.labels ?? [])];
  worker.postMessage({ ...target, rows, labels } satisfies LargeJob, [rows.buffer, labels.buffer]);
  worker.ref();
  return new Promise((resolve) => {
    let waits = 0;
    const timer = setInterval(
      () => ++waits >= HUNG_WRITE_SECONDS && end(new WriteHung(target.folder)),
      1_000,
    );
    const end = (failure: Error | undefined): void => {
      clearInterval(timer);
      resolve(failure);
    };
    running.push(end);
  });
}

/** Returns the result of `compress` for each value. */
export function compressInThread(
  values: readonly Uint8Array[],
): Promise<readonly (Uint8Array | undefined)[]> {
  const worker = (thread ??= startThread());
  const writer = new ByteWriter(values.reduce((sum, { length }) => sum + sizedLength(length), 0));
  for (const value of values) writer.sized(value);
  const job = { values: writer.view().slice() } satisfies CompressionJob;
  worker.postMessage(job, [job.values.buffer]);
  worker.ref();
  return new Promise((resolve, reject) => {
    running.push((failure, result) => (failure ? reject(failure) : resolve(result?.compressed ?? [])));
  });
}

function startThread(): Worker {
  const worker = startWorker();
  worker.on('message', (result: LargeResult | 'ready') => {
    if (result === 'ready') return;
    running.shift()?.(result.failure === undefined ? undefined : new Error(result.failure), result);
    if (running.length === 0) worker.unref();
  });
  let failure = new Error('the thread for large writes has ended');
  worker.on('error', (error: Error) => (failure = error));
  worker.once('exit', () => {
    thread = undefined;
    for (const end of running.splice(0)) end(failure);
  });
  return worker;
}
