import { randomUUID } from 'node:crypto';
import { createMcpHandler, INVALID_REQUEST } from '@modelcontextprotocol/server';
import { Client } from '#client';
import { unmarked } from './exact-numbers';
import { MCP_LIMITS } from './limits';
import { createServer } from './server';
import { Sessions } from './sessions';
import { LISTEN, listenError, Subscriptions } from './subscriptions';
import { Turns } from './turns';

/** An HTTP request that the host has authorized. */
export interface McpRequest {
  readonly method: string;
  readonly headers: Headers;
  /** The parsed body. */
  readonly message: unknown;
  readonly ns: string;
  /** Identifies the token for limits. */
  readonly owner: string;
  readonly resultBytes: number;
  /** Sends a request to the HTTP API, with the caller's token. */
  readonly fetch: typeof fetch;
  /** Not aborted yet. The host must abort it when the response has ended; aborting it earlier ends the response. */
  readonly signal: AbortSignal;
}

/** `McpRequest.fetch` ignores the address. */
const ADDRESS = 'http://localhost';
/** Enough for an election, or to wait for a rate limit in the middle of a call. */
const RETRY = { maxRetries: 4, maxRetryAfterMs: 2_000 };

/** Serves streamable HTTP. It keeps state only for open requests, so any node can serve any call. */
export class HttpEndpoint {
  private readonly nodeTurns = new Turns(MCP_LIMITS.callsPerNode);
  private readonly ownerTurns = new SharedValues<Turns>();
  private readonly callers = new SharedValues<{ subscriptions: Subscriptions; sessions: Sessions }>();

  async respond(given: McpRequest): Promise<Response> {
    const { method, headers, message, ns, owner, resultBytes, fetch, signal } = given;
    const client = new Client({
      endpoints: ADDRESS,
      token: null,
      retry: RETRY,
      fetch,
      followLeader: false,
      exactNumbers: true,
    });
    const target = { client, ns, resultBytes };
    // By the whole token: two tokens with the same owner can have different permissions.
    const { subscriptions, sessions } = this.callers.use(
      `${ns} ${headers.get('authorization')}`,
      signal,
      () => {
        const shared = new Subscriptions(target);
        return { subscriptions: shared, sessions: new Sessions(shared) };
      },
    );
    const sessionId = headers.get('mcp-session-id') ?? '';
    if (method === 'GET') return sessionResponse(sessions, sessionId, given);
    const problem = problemOf(message);
    if (problem !== undefined) return refusal(400, problem);

    const turns = this.ownerTurns.use(owner, signal, () => new Turns(MCP_LIMITS.callsPerToken));
    const handler = createMcpHandler(() =>
      createServer(target, {
        turns: { run: (task) => turns.run(() => this.nodeTurns.run(task, signal), signal) },
        subscribe: (uri) => turns.run(() => sessions.subscribe(sessionId, uri), signal),
        unsubscribe: (uri) => turns.run(() => sessions.unsubscribe(sessionId, uri), signal),
      }),
    );
    // The listener keeps the request alive. The signal of a collected request would never be aborted.
    const end = new AbortController();
    const request = new Request(ADDRESS, { method, headers, signal: end.signal });
    signal.addEventListener('abort', () => end.abort(request));
    const listen = LISTEN.safeParse(message).data;
    if (listen) {
      const listener = {
        updated: (uri: string) => handler.notify.resourceUpdated(uri),
        failed: () => end.abort(),
      };
      signal.addEventListener('abort', () => subscriptions.remove(listener));
      try {
        await subscriptions.add(listener, listen.params.notifications.resourceSubscriptions);
      } catch (error) {
        return Response.json(listenError(listen.id, error));
      }
    }
    const response = await handler.fetch(request, { parsedBody: message });
    if (response.body !== null && (message as Message).method === 'tools/call')
      return new Response(unmarked(await response.text()), response);
    if (response.ok && (message as Message).method === 'initialize')
      response.headers.set('mcp-session-id', randomUUID());
    return response;
  }
}

interface Message {
  readonly id?: unknown;
  readonly method?: unknown;
  readonly params?: object;
}

function problemOf(message: unknown): string | undefined {
  // A batch would count once for the rate limits. The protocol dropped batches in version 2025-06-18.
  if (typeof message !== 'object' || message === null || Array.isArray(message))
    return 'The body is not a JSON-RPC message. Send one message per request.';
  const { id, method, params } = message as Message;
  if (typeof id === 'string' && id.length > MCP_LIMITS.requestIdCharacters)
    return `The id has more than ${MCP_LIMITS.requestIdCharacters} characters. Use a shorter one.`;
  const isCall = method === 'tools/call';
  const envelope = JSON.stringify(message, function (this: unknown, key, value: unknown) {
    return isCall && this === params && key === 'arguments' ? undefined : value;
  });
  if (envelope.length <= MCP_LIMITS.envelopeCharacters) return undefined;
  return `The message has more than ${MCP_LIMITS.envelopeCharacters} characters apart from the arguments of a tool. Send a smaller one.`;
}

function sessionResponse(sessions: Sessions, id: string, { headers, signal }: McpRequest): Response {
  if (headers.has('last-event-id'))
    return refusal(
      404,
      'The subscriptions of this session ended with its stream. Connect and subscribe again.',
    );
  return sessions.stream(id, headers.get('mcp-protocol-version') ?? '', signal);
}

const refusal = (status: number, message: string): Response =>
  Response.json({ jsonrpc: '2.0', id: null, error: { code: INVALID_REQUEST, message } }, { status });

/** Values that exist while at least one request uses them. */
class SharedValues<Value> {
  private readonly entries = new Map<string, { readonly value: Value; users: number }>();

  use(key: string, until: AbortSignal, create: () => Value): Value {
    const entry = this.entries.get(key) ?? { value: create(), users: 0 };
    this.entries.set(key, entry);
    entry.users++;
    until.addEventListener('abort', () => {
      if (--entry.users === 0) this.entries.delete(key);
    });
    return entry.value;
  }
}
