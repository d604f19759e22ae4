import { createServer, type RequestListener, type Server } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { ALIVE, readinessResponse } from '../http/probe-responses';
import { HTTP_SERVER_OPTIONS, limitServer } from '../http/server-options';
import type { TlsMaterial } from '../http/tls';

const REMOVED = readinessResponse([{ name: 'membership', ok: false, detail: 'removed from the cluster' }], {
  isDraining: false,
  isLeaving: false,
});

/** A server for the probes of a removed node: alive, so that it isn't restarted, and never ready. */
export function removedNodeServer(tls: TlsMaterial | undefined): Server {
  const respond: RequestListener = ({ url = '' }, response) => {
    const { status, contentType, text } = url.split('?', 1)[0] === '/health' ? ALIVE : REMOVED;
    response.writeHead(status, { 'content-type': contentType }).end(text);
  };
  const server = tls
    ? createTlsServer({ ...HTTP_SERVER_OPTIONS, cert: tls.cert, key: tls.key }, respond)
    : createServer(HTTP_SERVER_OPTIONS, respond);
  limitServer(server);
  return server;
}
