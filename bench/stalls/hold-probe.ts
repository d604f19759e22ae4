// Loaded into a server with `--require`. Measures the CPU time of its main thread between two runs of a 1 ms timer, which
// is one turn of the event loop. Each connection to the socket receives the longest turn since the previous connection.
import { readFileSync } from 'node:fs';
import net from 'node:net';
import { isMainThread } from 'node:worker_threads';

/** Linux counts in steps of 10 ms. */
function threadCpuMs(): number {
  const fields = readFileSync('/proc/thread-self/stat', 'utf8').split(') ')[1]?.split(' ') ?? [];
  return (Number(fields[11]) + Number(fields[12])) * 10;
}

if (isMainThread) {
  let [lastMs, longestMs] = [threadCpuMs(), 0];
  const sample = (): void => {
    const nowMs = threadCpuMs();
    [lastMs, longestMs] = [nowMs, Math.max(longestMs, nowMs - lastMs)];
  };
  setInterval(sample, 1).unref();
  const report = (socket: net.Socket): void => {
    sample();
    socket.end(`${longestMs}`);
    longestMs = 0;
  };
  net.createServer(report).listen(process.env['HOLD_SOCKET']).unref();
}
