import { BackupCorruption } from './errors';

/** An object as a listing shows it. */
export interface ObjectInfo {
  readonly key: string;
  readonly bytes: number;
  /** Changes when the object is written again. */
  readonly version: string;
}

/**
 * Storage outside of the cluster. Objects are small enough for the memory, and are written and read as a whole. Keys
 * are relative paths with `/`.
 */
export interface BackupTarget {
  /** Creates or replaces an object; resolves once it is durable. */
  put(key: string, bytes: Uint8Array): Promise<void>;
  /** Rejects if the object does not exist. */
  get(key: string): Promise<Uint8Array>;
  /** Returns the keys that start with `prefix`, in any order. */
  list(prefix: string): Promise<readonly string[]>;
  /** Like `list`, with sizes and versions, and only the keys that sort after `after`. */
  describe(prefix: string, after?: string): Promise<readonly ObjectInfo[]>;
  /** Succeeds if the object does not exist. */
  remove(key: string): Promise<void>;
}

/** Stores an object, and reads it back to check that it arrived. */
export async function putVerified(target: BackupTarget, key: string, bytes: Uint8Array): Promise<void> {
  await target.put(key, bytes);
  if (Buffer.compare(await target.get(key), bytes) !== 0) {
    throw new BackupCorruption(key, 'the stored object differs from the uploaded one');
  }
}

/** Returns a view of a target in which some operations are replaced. */
export const withOperations = (target: BackupTarget, replaced: Partial<BackupTarget>): BackupTarget => ({
  put: (key, bytes) => target.put(key, bytes),
  get: (key) => target.get(key),
  list: (prefix) => target.list(prefix),
  describe: (prefix, after) => target.describe(prefix, after),
  remove: (key) => target.remove(key),
  ...replaced,
});
