/** Messages of the RocksDB package without a binary for this machine, and of the system if it cannot load the binary. */
const LOAD_FAILURE = /rocksdb-js native binding|rocksdb-js\.node/;

/** Returns a message for the user if RocksDB cannot be loaded on this machine. */
export function unsupportedPlatform(error: unknown): string | undefined {
  if (!(error instanceof Error) || !LOAD_FAILURE.test(error.message)) return undefined;
  return (
    `RocksDB cannot be loaded on this machine (${process.platform}, ${process.arch}): ${error.message}. AgentState ` +
    'runs on Linux with glibc 2.34 or newer (such as Debian 12 or Ubuntu 22.04), and on macOS, with x64 or ' +
    'arm64 processors. A build contains RocksDB for the machine that made it: build or install AgentState here again.'
  );
}
