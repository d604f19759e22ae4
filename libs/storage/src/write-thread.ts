import { createRequire } from 'node:module';
import { setFlagsFromString } from 'node:v8';
import { Worker } from 'node:worker_threads';
import { ByteWriter } from '#codec';
import type { WriteSet } from '#state-machine';
import { GrowingTables } from './growing-tables';
import type { StateMemory } from './rocks-options';

/** Writes to one state from another thread, one batch at a time. */
export interface BackgroundWriter {
  /** Returns false, and writes nothing, while the thread is starting. */
  start(writes: WriteSet): boolean;
  /** Blocks until the started write has ended, and returns whether it has succeeded. Throws {@link WriteHung}. */
  finish(): boolean;
  /** Must be called before the state is closed. */
  close(): void;
}

export const JobStatus = { running: 0, done: 1, failed: 2 } as const;

export interface Job {
  readonly folder: string;
  readonly memory: StateMemory;
  /** The number of puts, their keys and values, then the keys to delete. Without rows, the job closes the database. */
  readonly rows: Uint8Array | undefined;
  /** One {@link JobStatus} in shared memory. */
  readonly status: Int32Array;
}

/** A write for which the thread opens the database and closes it again. It responds with a {@link LargeResult}. */
export interface LargeJob extends Pick<Job, 'folder' | 'memory'> {
  readonly rows: Uint8Array;
  readonly labels: Uint8Array;
}

/** The thread responds with a {@link LargeResult}. */
export interface CompressionJob {
  /** Each value, after its length. */
  readonly values: Uint8Array;
}

export interface LargeResult {
  /** For each value of a {@link CompressionJob}, its compressed bytes if they are worth storing. */
  readonly compressed?: readonly (Uint8Array | undefined)[];
  /** The job's buffer returns, because the thread collects its garbage too rarely. */
  readonly values?: Uint8Array;
  /** The message of RocksDB. */
  readonly failure?: string;
}

/** Longer than RocksDB delays a write while it waits for a compaction. */
export const HUNG_WRITE_SECONDS = 30;

/** A thread has not completed a write. It may still do so, so no later write is safe: the process must end. */
export class WriteHung extends Error {
  constructor(folder: string) {
    super(
      `a write to the state in ${folder} has not completed within ${HUNG_WRITE_SECONDS} s; check the disk`,
    );
    this.name = 'WriteHung';
  }
}

/**
 * The batches of a state pass through one buffer of this size, unless they are larger. A new buffer for each batch would
 * cost page faults, and garbage collections in both threads.
 */
const SHARED_BYTES = 1_048_576;

/** All states of a process share one thread. It starts with the first batch, so a quiet node has none. */
let thread: Thread | undefined;
const encoded = new ByteWriter(0);

interface Thread {
  readonly worker: Worker;
  state: 'starting' | 'ready' | 'ended';
}

/** Returns a writer for a database that this process has opened. `onHung` is called before that error is thrown. */
export function backgroundWriter(
  folder: string,
  memory: StateMemory,
  onHung?: (error: WriteHung) => void,
): BackgroundWriter {
  const status = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  const tables = new GrowingTables(folder);
  /** The thread that has opened the database. */
  let user: Thread | undefined;
  let shared: SharedArrayBuffer | undefined;
  const post = (rows?: Uint8Array): void => {
    Atomics.store(status, 0, JobStatus.running);
    user?.worker.postMessage({ folder, memory, rows, status } satisfies Job);
  };
  const share = (rows: Uint8Array): Uint8Array => {
    if (rows.length > SHARED_BYTES) return rows.slice();
    const copy = new Uint8Array((shared ??= new SharedArrayBuffer(SHARED_BYTES)), 0, rows.length);
    copy.set(rows);
    return copy;
  };
  const finish = (): boolean => {
    // Counts waits instead of time, because the whole process may have been paused. The notification of the previous
    // job may arrive late.
    for (let waits = 0; Atomics.load(status, 0) === JobStatus.running && user?.state !== 'ended';) {
      if (Atomics.wait(status, 0, JobStatus.running, 1_000) !== 'timed-out' || ++waits < HUNG_WRITE_SECONDS)
        continue;
      const error = new WriteHung(folder);
      onHung?.(error);
      throw error;
    }
    return Atomics.load(status, 0) === JobStatus.done;
  };
  return {
    start: (writes) => {
      thread ??= startThread();
      tables.step();
      if (thread.state !== 'ready') return false;
      user = thread;
      post(share(encodeRows(writes)));
      return true;
    },
    finish,
    close: () => {
      if (user === undefined) return;
      post();
      finish();
      user = undefined;
    },
  };
}

/** If the thread ends, the event loop repeats its batch. One that was working is replaced at the next batch. */
function startThread(): Thread {
  const started: Thread = { worker: startWorker(), state: 'starting' };
  started.worker
    .once('message', () => (started.state = 'ready'))
    .on('error', (error) => process.emitWarning(error))
    .once('exit', () => {
      if (started.state === 'ready') thread = undefined;
      started.state = 'ended';
    })
    .unref();
  return started;
}

export function startWorker(): Worker {
  // V8 reads this flag once for each thread. The value of the main thread would cost 96 MiB.
  setFlagsFromString('--max-semi-space-size=1');
  return new Worker(createRequire(__filename).resolve('#write-worker'));
}

/** The result is valid until the next call. */
export function encodeRows({ puts, deletes }: WriteSet): Uint8Array {
  encoded.reset();
  encoded.varint(puts.length);
  for (const [key, value] of puts) {
    encoded.sized(key);
    encoded.sized(value);
  }
  for (const key of deletes) encoded.sized(key);
  return encoded.view();
}
