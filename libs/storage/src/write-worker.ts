// The program of the threads that write-thread.ts and large-write-thread.ts start. All threads that open a folder share its database.
import { parentPort } from 'node:worker_threads';
import { RocksDatabase } from '@harperfast/rocksdb-js';
import { ByteReader } from '#codec';
import { labelRows } from '#state-machine';
import { NO_SNAPSHOT, openOptions } from './rocks-options';
import { shortened } from './short-rows/short-row';
import { compress } from './values/compression';
import { type CompressionJob, type Job, JobStatus, type LargeJob, type LargeResult } from './write-thread';

RocksDatabase.config({ shutdownOnExit: false });

const databases = new Map<string, RocksDatabase>();

function run({ folder, memory, rows }: Job): void {
  let database = databases.get(folder);
  if (rows === undefined) {
    databases.delete(folder);
    return database?.close();
  }
  database ??= RocksDatabase.open(folder, openOptions(memory));
  databases.set(folder, database);
  write(database, rows);
}

function runLarge({ folder, memory, rows, labels }: LargeJob): LargeResult {
  let database: RocksDatabase | undefined;
  try {
    database = RocksDatabase.open(folder, openOptions(memory));
    write(database, rows, labels);
    return {};
  } catch (error) {
    return { failure: (error as Error).message };
  } finally {
    database?.close();
  }
}

function write(database: RocksDatabase, rows: Uint8Array, labels?: Uint8Array): void {
  database.transactionSync((batch) => {
    const reader = new ByteReader(rows);
    for (let puts = reader.varint(); puts > 0; puts--) {
      const key = reader.sized();
      batch.putSync(key, shortened(key, reader.sized()));
    }
    while (reader.remaining > 0) batch.removeSync(reader.sized());
    for (const [key, value] of labels ? labelRows(labels) : []) {
      if (value) batch.putSync(key, value);
      else batch.removeSync(key);
    }
  }, NO_SNAPSHOT);
}

function runCompression({ values }: CompressionJob): void {
  const compressed: (Uint8Array | undefined)[] = [];
  for (const reader = new ByteReader(values); reader.remaining > 0;)
    compressed.push(compress(reader.sized()));
  parentPort?.postMessage({ compressed, values } satisfies LargeResult, [values.buffer as ArrayBuffer]);
}

parentPort?.on('message', (job: Job | LargeJob | CompressionJob) => {
  if ('values' in job) return runCompression(job);
  if ('labels' in job) return parentPort?.postMessage(runLarge(job));
  try {
    run(job);
    Atomics.store(job.status, 0, JobStatus.done);
  } catch {
    // The main thread repeats the job, and reports its own error.
    Atomics.store(job.status, 0, JobStatus.failed);
  }
  Atomics.notify(job.status, 0);
});
parentPort?.postMessage('ready');
