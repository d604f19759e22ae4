// The parts of a request and its response that exist with HTTP and on a channel.
import type { IncomingHttpHeaders } from 'node:http';
import type { Socket } from 'node:net';
import type { FastifyContextConfig, FastifyRequest } from 'fastify';

export interface ApiRequest extends Pick<
  FastifyRequest,
  'id' | 'method' | 'headers' | 'params' | 'query' | 'body' | 'access' | 'errorCode' | 'calls'
> {
  readonly routeOptions: { readonly url: string | undefined; readonly config?: FastifyContextConfig };
  readonly raw: {
    readonly url?: string | undefined;
    readonly headers: IncomingHttpHeaders;
    readonly socket: Pick<Socket, 'remoteAddress'>;
  };
}

export interface ApiReply {
  header(name: string, value: string): ApiReply;
  code(status: number): ApiReply;
  send(body?: Uint8Array | string): unknown;
}
