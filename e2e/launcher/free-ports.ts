import net from 'node:net';

/** Below the range for outgoing connections, so that no port is taken while its node is down. */
const FIRST_PORT = 20_000;
const PORTS_PER_WORKER = 4_000;
/** Each Jest worker has its own ports, because a stopped node must find its port free again. */
const FIRST_OF_WORKER =
  FIRST_PORT + ((Number(process.env['JEST_WORKER_ID'] ?? 1) - 1) % 3) * PORTS_PER_WORKER;

/** The start is random, so that two test runs on one machine rarely use the same ports. */
let nextOffset = Math.floor(Math.random() * PORTS_PER_WORKER);

/**
 * Returns consecutive free ports of the loopback interface. Calls take ports in order and don't repeat them: a port
 * also looks free while its node is down or has not started yet.
 */
export async function freePorts(count: number): Promise<readonly number[]> {
  for (;;) {
    if (nextOffset + count > PORTS_PER_WORKER) nextOffset = 0;
    const ports = Array.from({ length: count }, () => FIRST_OF_WORKER + nextOffset++);
    if ((await Promise.all(ports.map(isFree))).every(Boolean)) return ports;
  }
}

function isFree(port: number): Promise<boolean> {
  const server = net.createServer();
  return new Promise((resolve) => {
    server.once('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });
}
