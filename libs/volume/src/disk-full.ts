import { constants } from 'node:os';

const { ENOSPC, EDQUOT } = constants.errno;

/**
 * RocksDB reports the words of the C library, which differ between glibc, macOS and musl. Node has no name for `EDQUOT`,
 * and prints its number. An error from another thread has nothing but its message.
 */
const MESSAGE = new RegExp(
  `[Nn]o space left on|Dis[kc] quota exceeded|: Quota exceeded|Unknown system error -${EDQUOT}\\b`,
);

/** Whether an error of Node or RocksDB means that the volume is full, or that the user's quota on it is exhausted. */
export function isDiskFull(error: unknown): boolean {
  const { code, errno, message = error } = (error ?? {}) as Partial<NodeJS.ErrnoException>;
  if (code === 'ENOSPC' || code === 'EDQUOT') return true;
  return errno === -ENOSPC || errno === -EDQUOT || MESSAGE.test(String(message));
}
