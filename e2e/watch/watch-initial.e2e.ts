import net from 'node:net';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { residentMib } from '../../tools/launcher/usage';
import { Client } from '../launcher/client';
import { watchEvents } from '../launcher/watcher';

const NS = 'agent://large';
const PATH = `/v1/${encodeURIComponent(NS)}`;
const OBJECTS = 20_000;
const BODY = 'x'.repeat(2_000);
const IN_A_BATCH = 100;
const WATCHERS = 8;
/** Limit for additional memory. Each watcher is sent 40 MB, all together 320 MB. */
const MAX_GROWTH_MIB = 80;
const ORDINARY_REQUESTS = 300;

/** Opens a watch and reads nothing from it. */
function open(port: number): net.Socket {
  const socket = net.connect(port, '127.0.0.1');
  socket.on('error', () => undefined);
  socket.write(`GET ${PATH}/watch?initial=true HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n`);
  socket.pause();
  return socket;
}

/** Returns the ids in the initial state of a stream. */
async function readState(url: string): Promise<Set<string>> {
  const ids = new Set<string>();
  for await (const { event } of watchEvents(new Client(url, NS), { search: '?initial=true' })) {
    const { type, id = '' } = event;
    if (type === 'BOOKMARK') return ids;
    if (ids.has(id)) throw new Error(`${id} was sent twice`);
    ids.add(id);
  }
  throw new Error('the stream ended before its bookmark');
}

/**
 * Goal: a stream that starts with a large state is limited by its reader's speed and needs little memory on the node.
 * Method: many such streams that are never read, while the node serves other requests. The node's resident memory must
 * stay far below the amount of data to be sent.
 */
test('a watch that begins with a large state waits for its reader in constant memory', async () => {
  const scratch = new Scratch();
  try {
    const server = await scratch.start({ dataDir: await scratch.folder() });
    for (let at = 0; at < OBJECTS; at += IN_A_BATCH) {
      const ops = Array.from({ length: IN_A_BATCH }, (_, offset) => ({
        op: 'put',
        id: `o-${at + offset}`,
        body: BODY,
      }));
      const response = await fetch(`${server.url}${PATH}/batch`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ ops }),
      });
      expect(response.status).toBe(200);
      await response.arrayBuffer();
    }
    // Excludes the one-time cost of the first stream, such as compiled code and filled caches.
    expect((await readState(server.url)).size).toBe(OBJECTS);
    const beforeMib = residentMib(server);
    const sockets = Array.from({ length: WATCHERS }, () => open(Number(new URL(server.url).port)));
    await until('all streams to be open', async () => {
      const metrics = await fetch(`${server.url}/metrics`).then((response) => response.text());
      return metrics.includes(`\nwatch_clients_total ${WATCHERS}\n`);
    });
    let mostMib = 0;
    for (let count = 0; count < ORDINARY_REQUESTS; count++) {
      const response = await fetch(`${server.url}${PATH}/objects/o-${count}`);
      expect(response.status).toBe(200);
      await response.arrayBuffer();
      mostMib = Math.max(mostMib, residentMib(server));
    }
    console.log(`${WATCHERS} unread streams: ${beforeMib.toFixed(0)} to ${mostMib.toFixed(0)} MiB resident`);
    expect(mostMib - beforeMib).toBeLessThan(MAX_GROWTH_MIB);
    expect((await readState(server.url)).size).toBe(OBJECTS);
    for (const socket of sockets) socket.destroy();
  } finally {
    await scratch.clear();
  }
});
