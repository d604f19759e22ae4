// The web server's part: one function from `Request` to `Response`.
import {
  AlreadyAnsweredError,
  type Client,
  InvalidRequestError,
  NotFoundError,
  PayloadTooLargeError,
  ThreadBusyError,
} from '@agentstate/client';
import { LATEST, SessionLogs } from '@agentstate/client/session-log';
import { generateId } from 'ai';
import { answerResponse } from './answer-stream.js';
import { History } from './history.js';
import { checkedId, type Post, readPost, Refusal } from './request.js';
import { answerIdOf, type ChatInput, QUEUED_HEADER, runIdOf } from './turns.js';

const UNAVAILABLE = 'The chat is unavailable. Try again.';
const UNCACHED = { 'cache-control': 'no-store' };
/** Below the time after which proxies close a silent connection. */
const POLL_MS = 25_000;
const WEEK_SECONDS = 7 * 86_400;

/** The purpose of a request. `read` loads a chat or resumes its answer. */
export type ChatAction = 'read' | 'send' | 'edit' | 'regenerate' | 'approve' | 'stop';

/** A request that the application must allow. */
export interface ChatAccess {
  /** The request, for its cookies and headers. Its body has been read. */
  readonly request: Request;
  /** The id of the chat, which the browser has chosen. */
  readonly chatId: string;
  /** The purpose of the request. */
  readonly action: ChatAction;
}

/** Options of {@link chatRoute}. */
export interface ChatRouteOptions {
  /** Decides whether the user may do this in this chat. Any result except `true` refuses the request with 403. */
  readonly authorize: (access: ChatAccess) => boolean | Promise<boolean>;
  /** Returns a JSON value for the worker, such as the id of the user. It becomes `run.input.context`. */
  readonly context?: (access: ChatAccess) => unknown;
  /** The namespace of the chats and their runs. Default `ai-sdk`. */
  readonly namespace?: string;
  /** The path of the route, as in the transport's option `api`. Default `/api/chat`. */
  readonly api?: string;
  /** A chat expires after this time without a write. Default: never. */
  readonly ttlMinutes?: number;
  /** The limit of a request's body, in which `DefaultChatTransport` sends all messages. Default 4 MiB. */
  readonly maxBodyBytes?: number;
  /** The limit of a user's message as JSON. It must fit into a request to AgentState. Default 768 KiB. */
  readonly maxMessageBytes?: number;
  /** Receives the errors of AgentState and of `authorize`, which the browser doesn't see. Default: logs them. */
  readonly onError?: (error: unknown) => void;
}

/** Returns the handler for GET, POST and DELETE of the path `api` and all paths below it. */
export function chatRoute(
  client: Client,
  options: ChatRouteOptions,
): (request: Request) => Promise<Response> {
  if (typeof (options as Partial<ChatRouteOptions> | undefined)?.authorize !== 'function')
    throw new TypeError(
      'chatRoute needs the option authorize; pass a function that returns true if the user may use the chat',
    );
  const route = new Route(client, options);
  return (request) => route.respond(request);
}

class Route {
  private readonly namespace: string;

  constructor(
    private readonly client: Client,
    private readonly options: ChatRouteOptions,
  ) {
    this.namespace = options.namespace ?? 'ai-sdk';
    // Checks the time to live here, where a mistake is seen at once, and not in the worker.
    new SessionLogs(client, this.namespace, { framework: 'ai-sdk', ttlMinutes: options.ttlMinutes });
  }

  async respond(request: Request): Promise<Response> {
    try {
      return await this.dispatch(request);
    } catch (error) {
      const { status, message } =
        error instanceof Refusal ? error : { status: 503, message: this.report(error) };
      // `useChat` shows the body as the message of its error.
      return new Response(message, { status, headers: UNCACHED });
    }
  }

  private async dispatch(request: Request): Promise<Response> {
    const { api = '/api/chat', maxBodyBytes = 4 * 2 ** 20, maxMessageBytes = 768 * 2 ** 10 } = this.options;
    const { pathname, searchParams } = new URL(request.url);
    const base = api.replace(/\/$/, '');
    const path = /^(?:\/([^/]+)(\/stream)?)?\/?$/.exec(pathname.slice(base.length));
    if (!pathname.startsWith(base) || !path)
      throw new Refusal(404, `This path is not part of the chat route at ${api}.`);
    const [, id, stream] = path;
    const methods = id === undefined ? ['POST'] : stream ? ['GET', 'DELETE'] : ['GET'];
    if (!methods.includes(request.method))
      return new Response(`Use ${methods.join(' or ')}.`, {
        status: 405,
        headers: { allow: methods.join(', ') },
      });
    if (id === undefined) {
      const post = await readPost(request, maxBodyBytes, maxMessageBytes);
      const access = { request, chatId: post.chatId, action: post.action };
      const history = await this.open(access);
      return post.action === 'approve'
        ? this.approve(request, history, post)
        : this.send(access, history, post);
    }
    const chatId = checkedId('chat', id.replace(/%3A|%40/gi, decodeURIComponent));
    const history = await this.open({ request, chatId, action: request.method === 'GET' ? 'read' : 'stop' });
    if (!stream) return this.load(request, history, chatId, searchParams.get('after'));
    if (request.method === 'DELETE') {
      await history.stop();
      await history.read();
    } else {
      const [current] = await history.unfinished();
      if (current) return this.stream(request, history, current.id);
    }
    return new Response(null, { status: 204, headers: UNCACHED });
  }

  private async open(access: ChatAccess): Promise<History> {
    if ((await this.options.authorize(access)) !== true)
      throw new Refusal(403, `You are not allowed to do this in this chat: ${access.action}.`);
    return new History(this.client, this.namespace, access.chatId);
  }

  /** With `after`, waits until a run of the chat has changed since that position. */
  private async load(
    request: Request,
    history: History,
    chatId: string,
    after: string | null,
  ): Promise<Response> {
    const objects = this.client.namespace(this.namespace);
    if (after !== null) {
      if (!/^\d{1,15}$/.test(after))
        throw new Refusal(400, '"after" is invalid. Pass the position of a response.');
      const timeout = new AbortController();
      const timer = setTimeout(() => timeout.abort(), POLL_MS);
      const signal = AbortSignal.any([request.signal, timeout.signal]);
      const filter = { prefix: 'runs/run/', tags: { thread: chatId } };
      const changes = objects.watch({ ...filter, fromCommit: Number(after) + 1, resync: 'continue', signal });
      const { done } = await changes.next().finally(() => clearTimeout(timer));
      await changes.return();
      if (done) return new Response(null, { status: 204, headers: UNCACHED });
    }
    const position = (await objects.timeline(LATEST)).newest.commit_seq;
    return Response.json({ ...(await history.state()), position }, { headers: UNCACHED });
  }

  private async send(
    access: ChatAccess,
    history: History,
    { chatId, action, message }: Exclude<Post, { action: 'approve' }>,
  ): Promise<Response> {
    const { ttlMinutes } = this.options;
    // After a failed request, `regenerate()` sends a message that is not stored yet.
    const stored =
      action === 'send' ? undefined : (await history.state()).messages.find(({ id }) => id === message.id);
    if (!stored && action !== 'send') await this.open({ ...access, action: 'send' });
    const input: ChatInput = {
      message: stored && action === 'regenerate' ? stored : message,
      replaces: stored !== undefined,
      context: await this.options.context?.(access),
      ttlMinutes,
    };
    // Runs have the same texts as the session, so they must not outlive it.
    const retentionSeconds = Math.min(Math.ceil((ttlMinutes ?? Infinity) * 30), WEEK_SECONDS);
    const run = await this.client
      .runs(this.namespace, { retentionSeconds })
      .send(chatId, input, {
        id: runIdOf(chatId, stored ? generateId() : message.id),
        ifBusy: stored ? 'interrupt' : 'queue',
      })
      .catch(refuseMessage);
    const isQueued = (await history.unfinished()).findIndex(({ id }) => id === run.id) > 0;
    const response = this.stream(access.request, history, run.id);
    if (isQueued) {
      response.headers.set(QUEUED_HEADER, 'true');
      response.headers.set('access-control-expose-headers', QUEUED_HEADER);
    }
    return response;
  }

  private async approve(
    request: Request,
    history: History,
    { chatId, answerId, approvals }: Extract<Post, { action: 'approve' }>,
  ): Promise<Response> {
    const { runs } = history;
    const notAsked = new Refusal(409, 'The chat does not wait for this approval. Reload it.');
    let run = (await runs.list({ thread: chatId })).find(({ id }) => answerIdOf(id) === answerId);
    const isAsked = ({ id }: { readonly id: string }): boolean =>
      [...(run?.questions ?? []), ...(run?.answers ?? [])].some((question) => question.id === id);
    // A browser sees the request for an approval shortly before the run waits.
    if (run?.status === 'running' && !approvals.every(isAsked))
      run = await runs.wait(run.id, { signal: request.signal });
    if (!run || !approvals.every(isAsked)) throw notAsked;
    for (const { id, approved, reason } of approvals)
      await runs.answer(run.id, id, { approved, reason }).catch((error: unknown) => {
        // The first answer counts, and the response shows it.
        if (!(error instanceof AlreadyAnsweredError)) throw error instanceof NotFoundError ? notAsked : error;
      });
    return this.stream(request, history, run.id, approvals[0]?.id);
  }

  private stream({ signal }: Request, { runs }: History, runId: string, afterQuestion?: string): Response {
    return answerResponse({ runs, runId, afterQuestion, signal, onError: (error) => this.report(error) });
  }

  private report(error: unknown): string {
    if (this.options.onError) this.options.onError(error);
    // eslint-disable-next-line no-console -- The only output that every runtime has.
    else console.error('agentstate: a request of a chat has failed:', error);
    return UNAVAILABLE;
  }
}

function refuseMessage(error: unknown): never {
  if (error instanceof ThreadBusyError)
    throw new Refusal(429, 'The chat has too many queued messages. Stop it, or wait.');
  if (error instanceof PayloadTooLargeError) throw new Refusal(413, 'The message is too large to store.');
  if (error instanceof InvalidRequestError)
    throw new Refusal(400, 'The message cannot be stored. Simplify its metadata.');
  throw error;
}
