import type { IncomingHttpHeaders } from 'node:http';
import { Controller, Inject, type OnModuleDestroy } from '@nestjs/common';
import { ApiExcludeController } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import type * as Mcp from '#mcp';
import { Authorizer } from '../../auth';
import { SERVER_CONFIG, type ServerConfig } from '../../config';
import { invalidField, MethodNotAllowed } from '../../http/errors';
import { writableOf } from '../../http/http2';
import type { HttpRequest } from '../../pipeline';
import { Route } from '../openapi';
import { WaitingRequests } from '../requests/waiting-requests';
import { EventStream } from '../responses/event-stream';
import { ownerOf } from '../watch/watch.service';
import { InnerApi } from './inner-api';

/** Any operation on the namespace is enough, because each request of a tool is authorized again. */
const ROUTE = { capability: ['GET', 'PUT', 'DELETE', 'WATCH'], isMcp: true, summary: 'MCP' } as const;
/** A client with more unread notifications is disconnected. */
const UNREAD_BYTES = 1_048_576;
/** The longest delay of a timer. */
const LONGEST_STREAM_MS = 2 ** 31 - 1;
const PROTOCOL_HEADERS = /^(?:accept|authorization|content-type|last-event-id|mcp-.*)$/;

/** Serves the Model Context Protocol over streamable HTTP. `libs/mcp` is loaded by the first authorized request. */
@ApiExcludeController()
@Controller()
export class McpController implements OnModuleDestroy {
  private endpoint: Mcp.HttpEndpoint | undefined;
  private api: InnerApi | undefined;
  private readonly waiting: WaitingRequests;
  private readonly streams = new Set<AbortController>();

  constructor(
    @Inject(SERVER_CONFIG) config: ServerConfig,
    private readonly authorizer: Authorizer,
  ) {
    this.waiting = new WaitingRequests(config, 'MCP streams', 'close some');
  }

  @Route('POST /mcp', ROUTE)
  message(request: HttpRequest, reply: FastifyReply): Promise<void> {
    return this.serve(request, reply);
  }

  @Route('GET /mcp', ROUTE)
  openStream(request: HttpRequest, reply: FastifyReply): Promise<void> {
    return this.serve(request, reply);
  }

  private async serve(request: HttpRequest, reply: FastifyReply): Promise<void> {
    checkMethod(request);
    const mcp = await import('#mcp');
    const { method, body: message, server } = request;
    this.endpoint ??= new mcp.HttpEndpoint();
    this.api ??= new InnerApi(server.routing.bind(server));
    const stream = new EventStream(reply);
    if (stream.isDisconnected) return;
    const end = new AbortController();
    reply.raw.once('close', () => end.abort());
    const isStream =
      method === 'GET' || (message as { method?: unknown } | null)?.method === 'subscriptions/listen';
    try {
      if (isStream) this.limitStream(reply, end);
      const { ns, capability } = request.access;
      const response = await this.endpoint.respond({
        method,
        message,
        ns,
        headers: protocolHeaders(request.headers),
        owner: capability?.owner ?? ns,
        resultBytes: resultBytesOf(request, mcp),
        fetch: this.api.fetchAs(request),
        signal: end.signal,
      });
      if (isStream && response.headers.get('content-type') === 'text/event-stream')
        await relay(response, stream, reply);
      else await send(response, reply);
    } finally {
      end.abort();
    }
  }

  /** Ends the streams, so that their clients reconnect to other nodes. */
  onModuleDestroy(): void {
    for (const end of this.streams) end.abort();
  }

  /** Counts a stream, and ends it when its token expires or loses a permission. */
  private limitStream(reply: FastifyReply, end: AbortController): void {
    const access = reply.request.access;
    const operations = (['GET', 'WATCH'] as const).filter((one) => access.capability?.operations.has(one));
    this.authorizer
      .whileAuthorized(reply.request, { operations })
      .addEventListener('abort', () => end.abort());
    const { owner, expiresAtMs = Infinity } = ownerOf(access);
    const leave = this.waiting.enter(owner);
    const timer = setTimeout(() => end.abort(), Math.min(expiresAtMs - Date.now(), LONGEST_STREAM_MS));
    this.streams.add(end);
    end.signal.addEventListener('abort', () => {
      leave();
      clearTimeout(timer);
      this.streams.delete(end);
    });
  }
}

/** After a 405 for its stream, a client continues without notifications. */
function checkMethod(request: HttpRequest): void {
  const mayWatch = request.access.capability?.operations.has('WATCH') !== false;
  const isStream = request.method === 'GET' && request.headers['mcp-session-id'] !== undefined;
  if (request.method !== 'POST' && !(isStream && mayWatch)) throw new MethodNotAllowed(['POST']);
}

function resultBytesOf({ query }: HttpRequest, mcp: Pick<typeof Mcp, 'resultBytesOf'>): number {
  const parameters = query as Readonly<Record<string, string>>;
  const unknown = Object.keys(parameters).find((name) => name !== 'ns' && name !== 'max_tokens');
  if (unknown !== undefined) throw invalidField(unknown, 'is unknown; use ns or max_tokens');
  try {
    return mcp.resultBytesOf(parameters['max_tokens']);
  } catch (error) {
    throw invalidField('max_tokens', (error as RangeError).message);
  }
}

const protocolHeaders = (headers: IncomingHttpHeaders): Headers =>
  new Headers(Object.entries(headers).filter(([name]) => PROTOCOL_HEADERS.test(name)) as [string, string][]);

async function send(response: Response, reply: FastifyReply): Promise<void> {
  const body = response.body === null ? undefined : Buffer.from(await response.arrayBuffer());
  // HTTP/2 forbids this header, and a draining node sets its own.
  for (const [name, value] of response.headers) if (name !== 'connection') void reply.header(name, value);
  void reply.status(response.status).send(body);
}

/** Never waits for the client, because the library would queue notifications without a limit. */
async function relay({ body }: Response, stream: EventStream, reply: FastifyReply): Promise<void> {
  stream.open();
  for await (const chunk of body?.values({ preventCancel: true }) ?? []) {
    if (writableOf(reply.raw).writableLength > UNREAD_BYTES) return stream.end('stalled');
    stream.write(chunk as Uint8Array);
  }
  stream.end();
}
