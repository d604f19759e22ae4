// Opens the connection of a channel. See docs/adr/0185-channels.md.
import { randomId } from '../../ids.js';
import { Deadline } from '../deadline.js';
import { probeRequest, type Transport } from '../transport.js';
import { nodeModule, type NodeSocket } from './runtime.js';

const OPENING_MS = 5_000;
const OPEN_CHANNEL = 'CONNECT agentstate-channel:1 HTTP/1.1\r\nhost: agentstate-channel:1\r\n\r\n';
const INSTANCE = /\r\nx-agentstate-instance: (\S+)\r\n/;

const MAX_REQUESTS = /\r\nx-agentstate-channel-requests: (\d+)\r\n/;

export interface OpenedChannel {
  readonly socket: NodeSocket;
  /** The number of requests that it carries at a time. */
  readonly maxRequests: number;
}

/** The server at the other end of a connection. */
interface Peer {
  readonly address: string;
  /** Only this server can resume the TLS session. */
  readonly session: Uint8Array | undefined;
}

/**
 * Returns a connection that has become a channel, or `undefined`. A gateway could forward `CONNECT` past its rules, so
 * the node must first confirm that it sees this socket's own address. A dispatcher offers no socket for both requests.
 */
export async function openChannel(origin: string, http: Transport): Promise<OpenedChannel | undefined> {
  const peer = await peerOf(origin, http);
  if (peer === undefined) return undefined;
  const url = new URL(origin);
  const socket = connect(url, peer);
  const timer = setTimeout(() => socket.destroy(), OPENING_MS) as unknown as Pick<NodeSocket, 'unref'>;
  // The opening runs in the background, and must not keep a finished program alive.
  for (const handle of [socket, timer]) handle.unref();
  socket.on('error', () => undefined);
  const closed = new Promise((resolve) => socket.once('close', resolve));
  const next = (event: string): Promise<unknown> =>
    Promise.race([closed, new Promise((resolve) => socket.once(event, resolve))]);
  /** Returns a response if it is complete and has this header, and otherwise an empty text. */
  const confirmedBy = async (request: string, header: string): Promise<string> => {
    socket.write(request);
    const head = String(await next('data'));
    const isConfirmed = head.startsWith('HTTP/1.1 200 ') && head.includes(`\r\n${header}: 1\r\n`);
    return isConfirmed && head.endsWith('\r\n\r\n') ? head : '';
  };

  await next(url.protocol === 'http:' ? 'connect' : 'secureConnect');
  if (addressOf(socket) !== peer.address || socket.isSessionReused?.() === false) socket.destroy();
  socket.setNoDelay();
  const client = `x-agentstate-client: ${socket.localAddress} ${socket.localPort}`;
  const probe = `HEAD /health HTTP/1.1\r\nhost: ${url.host}\r\n${client}\r\n\r\n`;
  const instance = INSTANCE.exec(await confirmedBy(probe, 'x-agentstate-direct'))?.[1];
  const accepted = instance ? await confirmedBy(OPEN_CHANNEL, 'x-agentstate-channel') : '';
  clearTimeout(timer as never);
  if (!instance || INSTANCE.exec(accepted)?.[1] !== instance) return void socket.destroy();
  return { socket, maxRequests: Number(MAX_REQUESTS.exec(accepted)?.[1] ?? 1) };
}

/**
 * Returns the server that `http` reaches. The program may have given its dispatcher other addresses or certificates,
 * which a channel must not bypass.
 */
async function peerOf(origin: string, http: Transport): Promise<Peer | undefined> {
  const diagnostics = nodeModule('node:diagnostics_channel');
  const deadline = new Deadline(origin, OPENING_MS, undefined);
  const probe = probeRequest(origin, `/health?${randomId()}`, deadline);
  let used: NodeSocket | undefined;
  const onSend = ({ request, socket }: { request: { path: string }; socket: NodeSocket }): void => {
    if (request.path === probe.path) used = socket;
  };
  diagnostics.subscribe('undici:client:sendHeaders', onSend);
  try {
    await http.handleRequest(probe);
    return used && { address: addressOf(used), session: used.getSession?.() };
  } finally {
    diagnostics.unsubscribe('undici:client:sendHeaders', onSend);
    deadline.clear({ isStreaming: false });
  }
}

const addressOf = ({ remoteAddress, remotePort }: NodeSocket): string => `${remoteAddress} ${remotePort}`;

function connect({ protocol, hostname, port }: URL, { session }: Peer): NodeSocket {
  const host = hostname.replace(/^\[|\]$/g, '');
  if (protocol === 'http:') return nodeModule('node:net').connect({ host, port: port || 80 });
  // An IP address is no server name (RFC 6066).
  const servername = /^[\d.]+$|:/.test(host) ? undefined : host;
  return nodeModule('node:tls').connect({ host, port: port || 443, servername, session });
}
