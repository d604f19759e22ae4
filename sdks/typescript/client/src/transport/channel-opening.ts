// Opens the connection of a channel. See docs/adr/0185-channels.md.
import type { NodeSocket } from './channel.js';

const OPENING_MS = 5_000;
const OPEN_CHANNEL = 'CONNECT agentstate-channel:1 HTTP/1.1\r\nhost: agentstate-channel:1\r\n\r\n';
const INSTANCE = /\r\nx-agentstate-instance: (\S+)\r\n/;

interface OpeningSocket extends NodeSocket {
  readonly localAddress: string;
  readonly localPort: number;
  once(event: string, listener: (chunk?: unknown) => void): unknown;
  setNoDelay(): unknown;
}

interface NodeProcess {
  getBuiltinModule(name: 'node:net' | 'node:tls'): { connect(options: object): OpeningSocket };
}

/**
 * Returns a connection that has become a channel, or `undefined`. A gateway could forward `CONNECT` past its rules, so
 * the node must first confirm that it sees this socket's own address. The sockets of a dispatcher don't reveal that.
 */
export async function openChannel(origin: string): Promise<NodeSocket | undefined> {
  const url = new URL(origin);
  const socket = connect(url);
  const timer = setTimeout(() => socket.destroy(), OPENING_MS) as unknown as Pick<NodeSocket, 'unref'>;
  // The opening runs in the background, and must not keep a finished program alive.
  for (const handle of [socket, timer]) handle.unref();
  socket.on('error', () => undefined);
  const closed = new Promise((resolve) => socket.once('close', resolve));
  const next = (event: string): Promise<unknown> =>
    Promise.race([closed, new Promise((resolve) => socket.once(event, resolve))]);
  /** Returns the instance that a response names, if it is complete and has this header. */
  const confirmedBy = async (request: string, header: string): Promise<string | undefined> => {
    socket.write(request);
    const head = String(await next('data'));
    const isConfirmed = head.startsWith('HTTP/1.1 200 ') && head.includes(`\r\n${header}: 1\r\n`);
    return isConfirmed && head.endsWith('\r\n\r\n') ? INSTANCE.exec(head)?.[1] : undefined;
  };

  await next('connect');
  socket.setNoDelay();
  const client = `x-agentstate-client: ${socket.localAddress} ${socket.localPort}`;
  const probe = `HEAD /health HTTP/1.1\r\nhost: ${url.host}\r\n${client}\r\n\r\n`;
  const instance = await confirmedBy(probe, 'x-agentstate-direct');
  const isOpen = instance && instance === (await confirmedBy(OPEN_CHANNEL, 'x-agentstate-channel'));
  clearTimeout(timer as never);
  return isOpen ? socket : void socket.destroy();
}

function connect({ protocol, hostname, port }: URL): OpeningSocket {
  const { process } = globalThis as unknown as { readonly process: NodeProcess };
  const host = hostname.replace(/^\[|\]$/g, '');
  if (protocol === 'http:') return process.getBuiltinModule('node:net').connect({ host, port: port || 80 });
  // An IP address is no server name (RFC 6066).
  const servername = /^[\d.]+$|:/.test(host) ? undefined : host;
  return process.getBuiltinModule('node:tls').connect({ host, port: port || 443, servername });
}
