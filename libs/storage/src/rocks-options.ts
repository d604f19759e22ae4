import type { RocksDatabaseOptions } from '@harperfast/rocksdb-js';

/** Memory limits of one node for the states of all its replicas. */
export interface StateMemory {
  /** Cache for decompressed blocks of all replicas, in bytes. */
  readonly cacheBytes: number;
  /** Writes that are not yet in a table file, in bytes. May be exceeded by half while table files are written. */
  readonly writeBufferBytes: number;
  /** Number of equal shares of the write buffer: the number of replicas that the node expects to hold. */
  readonly shares: number;
}

export const DEFAULT_STATE_MEMORY: StateMemory = {
  cacheBytes: 64 * 1024 * 1024,
  writeBufferBytes: 192 * 1024 * 1024,
  shares: 4,
};

/** Writes never conflict, because a store has one writer at a time. */
export const NO_SNAPSHOT = { disableSnapshot: true };

/** An instance with less memory performs badly. */
const MIN_WRITE_BUFFER_BYTES = 4 * 1024 * 1024;
/** Tables in memory of one instance: one that is written to, and others that wait for the disk. */
const MEMORY_TABLES = 4;

/** Options of one replica's instance; docs/adr/0080-rocksdb-on-all-platforms.md gives the reasons. */
export function openOptions({ writeBufferBytes, shares }: StateMemory): RocksDatabaseOptions {
  const share = Math.max(MIN_WRITE_BUFFER_BYTES, Math.floor(writeBufferBytes / shares));
  return {
    encoding: 'binary',
    keyEncoder: {
      readKey: (source, start, end) => Uint8Array.prototype.slice.call(source, start, end),
      writeKey: (key, target, start) => {
        const bytes = key as Uint8Array;
        target.set(bytes, start);
        return start + bytes.length;
      },
    },
    pessimistic: true,
    parallelismThreads: 2,
    writeBufferSize: share / MEMORY_TABLES,
    maxWriteBufferNumber: MEMORY_TABLES,
    maxWriteBufferSizeToMaintain: 1,
    compression: 'lz4',
  };
}
