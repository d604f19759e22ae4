import { createRequire } from 'node:module';
import { setFlagsFromString } from 'node:v8';
import { Worker } from 'node:worker_threads';
import { ByteWriter } from '#codec';
import type { WriteSet } from '#state-machine';
import { GrowingTables } from './growing-tables';
import type { RocksLog } from './rocks-log';
import type { StateMemory } from './rocks-options';

/** Writes to one state from another thread, one batch at a time. */
export interface BackgroundWriter {
  /** Returns false, and writes nothing, while the thread is starting. */
  start(writes: WriteSet): boolean;
  /** Blocks until the started write has ended, and returns whether it has succeeded. */
  finish(): boolean;
  /** Must be called before the state is closed. */
  close(): void;
}

export const JobStatus = { running: 0, done: 1, failed: 2 } as const;

export interface Job {
  readonly folder: string;
  readonly memory: StateMemory;
  readonly skipsLog: boolean;
  /** The number of puts, their keys and values, then the keys to delete. Without rows, the job closes the database. */
  readonly rows: Uint8Array | undefined;
  /** One {@link JobStatus} in shared memory. */
  readonly status: Int32Array;
}

/** A write for which the thread opens the database and closes it again. It responds with a {@link LargeResult}. */
export interface LargeJob extends Pick<Job, 'folder' | 'memory' | 'skipsLog'> {
  readonly rows: Uint8Array;
  readonly labels: Uint8Array;
}

export interface LargeResult {
  /** The message of RocksDB. */
  readonly failure?: string;
}

/**
 * The batches of a state pass through one buffer of this size, unless they are larger. A new buffer for each batch would
 * cost page faults, and garbage collections in both threads.
 */
const SHARED_BYTES = 524_288;

/** All states of a process share one thread. It starts with the first batch, so a quiet node has none. */
let thread: Worker | undefined;
let isReady = false;
const encoded = new ByteWriter(0);

/** Returns a writer for a database that this process has opened. */
export function backgroundWriter(folder: string, memory: StateMemory, log: RocksLog): BackgroundWriter {
  const status = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  const tables = new GrowingTables(folder);
  let isOpen = false;
  let shared: SharedArrayBuffer | undefined;
  const post = (rows?: Uint8Array, skipsLog = false): void => {
    isOpen = rows !== undefined;
    Atomics.store(status, 0, JobStatus.running);
    thread?.postMessage({ folder, memory, skipsLog, rows, status } satisfies Job);
  };
  const share = (rows: Uint8Array): Uint8Array => {
    if (rows.length > SHARED_BYTES) return rows.slice();
    const copy = new Uint8Array((shared ??= new SharedArrayBuffer(SHARED_BYTES)), 0, rows.length);
    copy.set(rows);
    return copy;
  };
  const finish = (): boolean => {
    // The notification of the previous job may arrive late.
    while (Atomics.load(status, 0) === JobStatus.running) Atomics.wait(status, 0, JobStatus.running);
    return Atomics.load(status, 0) === JobStatus.done;
  };
  return {
    start: (writes) => {
      thread ??= startThread();
      tables.step();
      if (isReady) post(share(encodeRows(writes)), log.skipsWrite(writes.puts.length));
      return isReady;
    },
    finish,
    close: () => {
      if (!isOpen) return;
      post();
      finish();
    },
  };
}

function startThread(): Worker {
  const worker = startWorker();
  worker.once('message', () => (isReady = true));
  worker.unref();
  return worker;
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
