import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import {
  createSecureServer,
  constants,
  type Http2ServerRequest,
  type SecureServerOptions,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2';
import type { Writable } from 'node:stream';
import { SERVER_LIMITS } from '../config/server-limits';
import { HTTP_SERVER_OPTIONS } from './server-options';

type Handler = (message: IncomingMessage, response: ServerResponse) => void;

/**
 * Limits of an HTTP/2 connection. Node and nghttp2 also limit resets of streams (CVE-2023-44487), invalid frames and
 * headers in many small frames.
 */
const CONNECTION_LIMITS = {
  settings: {
    maxConcurrentStreams: SERVER_LIMITS.streamsPerConnection,
    maxHeaderListSize: SERVER_LIMITS.headerBytes,
    enableConnectProtocol: false,
  },
  /** In MB: the buffers of all streams. */
  maxSessionMemory: SERVER_LIMITS.connectionMegabytes,
} as const;

/** An HTTPS server for HTTP/2 and, for clients without it, HTTP/1.1. */
export function createHttp2Server(options: SecureServerOptions, handler: Handler): Server {
  const server = createSecureServer(
    { ...HTTP_SERVER_OPTIONS, ...options, ...CONNECTION_LIMITS, allowHTTP1: true },
    (message, response) => {
      if (message.httpVersionMajor === 2) limitBodyTime(message);
      handler(message as unknown as IncomingMessage, response as unknown as ServerResponse);
    },
  );
  const sessions = new Map<ServerHttp2Session, { streams: number }>();
  server.on('session', (session) => {
    const open = { streams: 0 };
    sessions.set(session, open);
    session.on('stream', (stream) => {
      // A session has one timer for both limits, and a claim or a snapshot is silent for longer than the idle time.
      if (open.streams++ === 0) session.setTimeout(SERVER_LIMITS.inactivityTimeoutMs);
      stream.once('close', () => {
        if (--open.streams === 0) session.setTimeout(SERVER_LIMITS.keepAliveTimeoutMs);
      });
    });
    session.once('close', () => sessions.delete(session));
    session.setTimeout(SERVER_LIMITS.keepAliveTimeoutMs);
  });
  // Applies to HTTP/1.1, like the limits of `limitServer`.
  const http1 = server as unknown as Server & { maxHeaderSize: number };
  http1.maxHeaderSize = SERVER_LIMITS.headerBytes;
  // Node closes idle connections of HTTP/1.1 only. A session is closed once its running requests have ended.
  const closeIdleHttp1 = http1.closeIdleConnections.bind(http1);
  http1.closeIdleConnections = () => {
    closeIdleHttp1();
    for (const [session, { streams }] of sessions) {
      if (!http1.listening) session.close();
      // `close` would keep the socket open until the client ends it.
      else if (streams === 0) session.destroy();
    }
  };
  return http1;
}

/** Node limits the time of a body only with HTTP/1.1. */
function limitBodyTime({ stream }: Http2ServerRequest): void {
  if (stream.endAfterHeaders) return;
  const timer = setTimeout(() => stream.close(constants.NGHTTP2_CANCEL), SERVER_LIMITS.requestTimeoutMs);
  timer.unref();
  const clear = (): void => clearTimeout(timer);
  stream.once('end', clear).once('close', clear);
}

/** The stream of a request or response of HTTP/2. */
export function http2StreamOf(message: object): ServerHttp2Stream | undefined {
  return (message as { readonly stream?: ServerHttp2Stream }).stream;
}

/** The state of a response as a stream, which a response of HTTP/2 doesn't have itself. */
export function writableOf(response: ServerResponse): Writable {
  return http2StreamOf(response) ?? response;
}
