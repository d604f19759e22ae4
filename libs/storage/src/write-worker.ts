// The program of the thread that write-thread.ts starts. All threads that open a folder share its database.
import { parentPort } from 'node:worker_threads';
import { RocksDatabase } from '@harperfast/rocksdb-js';
import { ByteReader } from '#codec';
import { NO_SNAPSHOT, openOptions } from './rocks-options';
import { type Job, JobStatus } from './write-thread';

RocksDatabase.config({ shutdownOnExit: false });

const databases = new Map<string, RocksDatabase>();

function run({ folder, memory, rows }: Job): void {
  const opened = databases.get(folder);
  if (rows === undefined) {
    databases.delete(folder);
    opened?.close();
    return;
  }
  const database = opened ?? RocksDatabase.open(folder, openOptions(memory));
  databases.set(folder, database);
  database.transactionSync((batch) => {
    const reader = new ByteReader(rows);
    for (let puts = reader.varint(); puts > 0; puts--) batch.putSync(reader.sized(), reader.sized());
    while (reader.remaining > 0) batch.removeSync(reader.sized());
  }, NO_SNAPSHOT);
}

parentPort?.on('message', (job: Job) => {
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
