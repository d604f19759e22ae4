import net from 'node:net';

/** Below the range for outgoing connections, so that no port is taken while its node is down. */
const FIRST_PORT = 20_000;
const BLOCKS = 120;
const PORTS_PER_BLOCK = 100;

/** A process reserves a block by listening on its first port, so that tests that run at once never share a port. */
const reservations: net.Server[] = [];
let unused: number[] = [];

/**
 * Returns consecutive free ports of the loopback interface. Calls take ports in order and don't repeat them: a port
 * also looks free while its node is down or has not started yet.
 */
export async function freePorts(count: number): Promise<readonly number[]> {
  if (count >= PORTS_PER_BLOCK) throw new Error(`at most ${PORTS_PER_BLOCK - 1} ports are consecutive`);
  for (;;) {
    while (unused.length < count) unused = await reserveBlock();
    const ports = unused.splice(0, count);
    if ((await Promise.all(ports.map(isFree))).every(Boolean)) return ports;
  }
}

/** Lets other processes use the ports that this one has reserved. */
export function releasePorts(): void {
  for (const server of reservations.splice(0)) server.close();
  unused = [];
}

async function reserveBlock(): Promise<number[]> {
  // A random start avoids ports that the last test has just closed.
  const start = Math.floor(Math.random() * BLOCKS);
  for (let tried = 0; tried < BLOCKS; tried++) {
    const first = FIRST_PORT + ((start + tried) % BLOCKS) * PORTS_PER_BLOCK;
    const server = await listen(first);
    if (server === undefined) continue;
    reservations.push(server.unref());
    return Array.from({ length: PORTS_PER_BLOCK - 1 }, (_, at) => first + 1 + at);
  }
  throw new Error(`all ports from ${FIRST_PORT} on are reserved`);
}

async function isFree(port: number): Promise<boolean> {
  const server = await listen(port);
  return server !== undefined && new Promise((resolve) => server.close(() => resolve(true)));
}

function listen(port: number): Promise<net.Server | undefined> {
  const server = net.createServer((socket) => socket.destroy());
  return new Promise((resolve) => {
    server.once('error', () => resolve(undefined));
    server.listen(port, '127.0.0.1', () => resolve(server));
  });
}
