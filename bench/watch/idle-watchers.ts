import net from 'node:net';
import type { Program } from '../../tools/launcher/program';
import { cpuMsOf, residentMib } from '../../tools/launcher/usage';
import { NAMESPACE } from '../workload';
import { steadyPuts } from './steady-puts';

const IDLE = 10_000;
const OPENED_AT_ONCE = 100;
const STALLED = 100;
const SETTLE_MS = 3_000;

const REQUEST = `GET /v1/${encodeURIComponent(NAMESPACE)}/watch HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n`;

/** Opens a stream and waits for its first bytes. A `stalled` stream reads nothing after them. */
function openStream(port: number, stalled: boolean): Promise<net.Socket> {
  return new Promise((resolve, reject) => {
    const socket = net.connect({ host: '127.0.0.1', port });
    socket.on('error', reject);
    socket.once('data', () => {
      if (stalled) socket.pause();
      else socket.resume();
      resolve(socket);
    });
    socket.write(REQUEST);
  });
}

async function openStreams(port: number, count: number, stalled: boolean): Promise<readonly net.Socket[]> {
  const sockets: net.Socket[] = [];
  while (sockets.length < count) {
    const next = Math.min(OPENED_AT_ONCE, count - sockets.length);
    sockets.push(...(await Promise.all(Array.from({ length: next }, () => openStream(port, stalled)))));
  }
  return sockets;
}

const settled = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, SETTLE_MS));

/** Measures the memory and CPU that idle watchers take on the node. */
export async function idleWatchers(server: Program): Promise<string> {
  for (const socket of await openStreams(server.port, 500, false)) socket.destroy();
  await settled();
  const beforeMib = residentMib(server);
  const sockets = await openStreams(server.port, IDLE, false);
  await settled();
  const afterMib = residentMib(server);
  const beforeCpuMs = cpuMsOf(server);
  const startMs = performance.now();
  await settled();
  await settled();
  const share = ((cpuMsOf(server) - beforeCpuMs) / (performance.now() - startMs)) * 100;
  for (const socket of sockets) socket.destroy();
  const each = ((afterMib - beforeMib) * 1024 * 1024) / IDLE / 1000;
  return `${IDLE} idle watchers: ${beforeMib.toFixed(0)} to ${afterMib.toFixed(0)} MiB resident, ${each.toFixed(1)} kB each, ${share.toFixed(1)} % of a core`;
}

/** Measures the memory that the node buffers for watchers that do not read, while many events are sent. */
export async function stalledWatchers(server: Program): Promise<string> {
  await settled();
  const beforeMib = residentMib(server);
  const sockets = await openStreams(server.port, STALLED, true);
  let peakMib = 0;
  const timer = setInterval(() => (peakMib = Math.max(peakMib, residentMib(server))), 100);
  const puts = { port: server.port, seconds: 20, putsPerSecond: 1_000, keys: 1_000, kinds: 1 };
  const latency = (await steadyPuts(puts)).summary();
  clearInterval(timer);
  for (const socket of sockets) socket.destroy();
  const each = (peakMib - beforeMib) / STALLED;
  return `${STALLED} watchers that do not read, ${latency.count} events: at most ${each.toFixed(2)} MiB more each, puts p95 ${latency.p95.toFixed(1)} ms`;
}
