import type { RocksDatabaseOptions } from '@harperfast/rocksdb-js';

/** Memory limits of one node for the states of all its replicas. */
export interface StateMemory {
  /** Cache for decompressed blocks of all replicas, in bytes. */
  readonly cacheBytes: number;
  /** Writes that are not yet in a table file, in bytes. May be exceeded by half while table files are written. */
  readonly writeBufferBytes: number;
  /** Number of equal shares of the write buffer: the number of replicas that the node expects to hold. */
  readonly shares: number;
  /** Table and blob files that stay open, in the same shares. Without it, each replica may keep 1,024 or more. */
  readonly openFiles?: number;
}

export const DEFAULT_STATE_MEMORY: StateMemory = {
  cacheBytes: 64 * 1024 * 1024,
  writeBufferBytes: 192 * 1024 * 1024,
  shares: 4,
};

/** The names of RocksDB's table and blob files. */
export const ROCKS_DATA_FILE = /^\d+\.(sst|blob)$/;

/** Whether this is a table, blob or value file. Opening a database changes none of them, so folders can share them. */
export const isDataFile = (name: string): boolean => /\.(sst|blob)$/.test(name);

const DESCRIBING_FILE = /^(CURRENT|IDENTITY|MANIFEST-\d+|OPTIONS-\d+|\d+\.log|USED-VALUES)$/;

/** Whether a copy of a state needs this file. It needs no lock, no diagnostic log, and no file of another program. */
export const isStateFile = (name: string): boolean => isDataFile(name) || DESCRIBING_FILE.test(name);

/** Writes never conflict, because a store has one writer at a time. */
export const NO_SNAPSHOT = { disableSnapshot: true };

/** An instance with less memory performs badly. */
const MIN_WRITE_BUFFER_BYTES = 4 * 1024 * 1024;
/**
 * Tables in memory of one instance: one that is written to, and one that waits for the disk. Each has rows from the whole
 * range of keys, so every fourth makes RocksDB rewrite the first level. Two large tables halve that work, compared to four.
 */
const MEMORY_TABLES = 2;

/** Options of one replica's instance; docs/adr/0080-rocksdb-on-all-platforms.md gives the reasons. */
export function openOptions({ writeBufferBytes, shares, openFiles = 0 }: StateMemory): RocksDatabaseOptions {
  const share = Math.max(MIN_WRITE_BUFFER_BYTES, Math.floor(writeBufferBytes / shares));
  return {
    encoding: 'binary',
    // With a decoder, scans pass values in one reused buffer. The binding would otherwise allocate native memory for each.
    decoder: { decode: (source) => copyOf(source, 0, source.end ?? source.length) },
    keyEncoder: {
      readKey: (source, start, end = source.length) => copyOf(source, start, end),
      writeKey: (key, target, start) => {
        const bytes = key as Uint8Array;
        target.set(bytes, start);
        return start + bytes.length;
      },
    },
    pessimistic: true,
    // A second log could replay the applied index on top of a state that has lost a table file.
    disableWAL: true,
    maxOpenFiles: Math.ceil(openFiles / shares),
    parallelismThreads: 2,
    writeBufferSize: share / MEMORY_TABLES,
    maxWriteBufferNumber: MEMORY_TABLES,
    maxWriteBufferSizeToMaintain: 1,
    compression: { algorithm: 'zstd', level: 1 },
  };
}

/** V8 stores arrays of up to this size on its own heap. */
const SMALL_BYTES = 64;

/** Copies bytes out of a buffer that the binding reuses. */
export function copyOf(
  source: Uint8Array,
  start: number,
  end: number,
  target: Uint8Array = new Uint8Array(end - start),
): Uint8Array {
  if (target.length > SMALL_BYTES)
    target.set(new Uint8Array(source.buffer, source.byteOffset + start, target.length));
  else for (let at = 0; at < target.length; at++) target[at] = source[start + at] as number;
  return target;
}
