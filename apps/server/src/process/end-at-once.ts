/**
 * Kills the process without waiting. `process.exit` first joins libuv's threads; a thread blocked on a disk would
 * keep the process, its ports and its data folder occupied.
 */
export function endAtOnce(): never {
  process.kill(process.pid, 'SIGKILL');
  // The kernel shields PID 1 of a container from its own signals, but not from `abort`.
  return process.abort();
}
