// The address of the `dev` node of a data folder. The node writes a port into a file there, and greets each
// connection to that port with a random id. After a crash the file stays, and the port may belong to another program:
// the id shows that. The connections stay open, so each side notices when the other one ends in any way.
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';

const FILE = 'dev-node.json';
const HOST = '127.0.0.1';
/** Lets an MCP client restart its server without a restart of the node. */
const UNUSED_MS = 3_000;
const GREETING_LIMIT_MS = 2_000;

interface Address {
  readonly url: string;
  readonly port: number;
  readonly id: string;
}

/** Publishes the node's `url` until it stops. Calls `onUnused` when no process has been connected for a few seconds. */
export async function announce(dataDir: string, url: string, onUnused?: () => void): Promise<void> {
  const id = randomUUID();
  const file = join(dataDir, FILE);
  let users = 0;
  const unused = setTimeout(() => users === 0 && onUnused?.(), UNUSED_MS);
  const server = createServer((socket) => {
    users++;
    socket.on('error', () => undefined).resume();
    socket.once('close', () => {
      users--;
      unused.refresh();
    });
    socket.write(id);
  });
  await once(server.listen(0, HOST), 'listening');
  const address: Address = { url, port: (server.address() as AddressInfo).port, id };
  writeFileSync(`${file}.next`, JSON.stringify(address));
  renameSync(`${file}.next`, file);
  // While the node still has the lock of the folder: later, the file may be that of its successor.
  const withdraw = (): void => {
    if (!server.listening) return;
    server.close();
    rmSync(file, { force: true });
  };
  for (const signal of ['SIGTERM', 'SIGINT'] as const) process.prependOnceListener(signal, withdraw);
}

export interface Attachment {
  readonly url: string;
  /** Closes when the node ends. Doesn't keep this process alive. */
  readonly socket: Socket;
}

/** Connects to the running node of a folder; resolves with `undefined` if there is none. */
export async function attach(dataDir: string): Promise<Attachment | undefined> {
  let socket: Socket | undefined;
  try {
    const { url, port, id } = JSON.parse(readFileSync(join(dataDir, FILE), 'utf8')) as Address;
    const opened = (socket = connect(Number(port), HOST).on('error', () => undefined));
    const greeting = await new Promise((resolve) => {
      opened.setTimeout(GREETING_LIMIT_MS, () => opened.destroy());
      opened.once('data', resolve).once('close', resolve);
    });
    if (String(greeting) === id) return { url, socket: opened.setTimeout(0).unref() };
  } catch {
    // A missing or damaged file names no node.
  }
  socket?.destroy();
  return undefined;
}
