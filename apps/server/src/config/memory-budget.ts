import { totalmem } from 'node:os';

const MEBIBYTE = 1_048_576;

/** Memory that this process may use: the limit of its container, or all memory of the machine. */
export function availableBytes(): number {
  // Without a limit, Node returns 0 or more than the machine has.
  const containerBytes = process.constrainedMemory();
  return containerBytes > 0 ? Math.min(containerBytes, totalmem()) : totalmem();
}

/** Limits on the largest users of memory, in bytes. */
export interface MemoryBudget {
  /** Request bodies that have arrived in part. */
  readonly arrivingBytes: number;
  /** Requests in progress, with their text, parsed values, log entries and stored rows. */
  readonly requestBytes: number;
  /** Responses that their clients have not read yet. */
  readonly responseBytes: number;
  /** Entries that a leader has proposed but not committed, for each group. */
  readonly uncommittedBytes: number;
  /** Rows cached for point reads, for each group. */
  readonly rowCacheBytes: number;
  readonly blockCacheBytes: number;
  readonly writeBufferBytes: number;
  readonly searchBytes: number;
}

/** Divides the memory of a node. From 1 GiB on, only the shares of requests, search indexes and further groups grow. */
export function memoryBudget(limitBytes: number, groups = 1): MemoryBudget {
  const share = (divisor: number, maxMebibytes: number): number =>
    Math.min(maxMebibytes * MEBIBYTE, Math.floor(limitBytes / divisor));
  return {
    arrivingBytes: share(32, 256),
    requestBytes: share(4, 1_024),
    responseBytes: share(8, 2_048),
    uncommittedBytes: share(16, 64),
    rowCacheBytes: share(32 * groups, 32),
    blockCacheBytes: share(16, 64),
    writeBufferBytes: share(16, 64) * 3,
    searchBytes: share(8, 2_048),
  };
}
