// The web server's part: one function from `Request` to `Response`.
import {
  type Client,
  InvalidRequestError,
  PayloadTooLargeError,
  StorageFullError,
  ThreadBusyError,
} from '@agentstate/client';
import { LATEST, listSessions, segment, SessionLogs, textOf } from '@agentstate/client/session-log';
import { generateId, type UIMessage } from 'ai';
import { type AnswerRequest, answerResponse, chunkResponse, LAST_ON_CONNECTION } from './answer-stream.js';
import { filesPathOf, isFilePart, packed, unpacked } from './files.js';
import { History } from './history.js';
import { checkedId, type NewMessage, readPost, Refusal } from './request.js';
import { submitResponses } from './responses.js';
import {
  type ChatInput,
  type ChatList,
  isChatInput,
  isFinished,
  QUEUED_HEADER,
  runIdOf,
  UNAVAILABLE,
} from './turns.js';

const UNCACHED = { 'cache-control': 'no-store' };
/** Below the times after which proxies close a silent connection, and Kubernetes kills a web server that shuts down. */
const POLL_MS = 20_000;
const WEEK_SECONDS = 7 * 86_400;
const MAX_PAGE_CHATS = 100;
const MAX_SEARCH_CHARACTERS = 200;
const TITLE_CHARACTERS = 80;

/** The purpose of a request. `read` loads a chat or one of its files, or resumes its answer. */
export type ChatAction = 'read' | 'send' | 'edit' | 'regenerate' | 'approve' | 'result' | 'stop' | 'delete';

/** A request that the application must allow. */
export interface ChatAccess {
  /** The request, for its cookies and headers. Its body has been read. */
  readonly request: Request;
  /** The id of the chat, which the browser has chosen. */
  readonly chatId: string;
  /** The purpose of the request. */
  readonly action: ChatAction;
  /** The fields that the page has added to a POST with the option `body`. They are unchecked. */
  readonly body?: Readonly<Record<string, unknown>>;
}

/** Options of {@link chatRoute}. */
export interface ChatRouteOptions {
  /** Decides whether the user may do this in this chat. Any result except `true` refuses the request with 403. */
  readonly authorize: (access: ChatAccess) => boolean | Promise<boolean>;
  /** Returns a JSON value for the worker, such as the id of the user. It becomes `run.input.context`. */
  readonly context?: (access: ChatAccess) => unknown;
  /** Returns the user of a request. A chat belongs to the sender of its first message, and only that user's list has it. */
  readonly owner?: (request: Request) => string | undefined | Promise<string | undefined>;
  /** Returns the title of a chat for its first message. Default with `owner`: the beginning of its text. */
  readonly title?: (message: UIMessage) => string | Promise<string>;
  /** The namespace of the chats and their runs. Default `ai-sdk`. */
  readonly namespace?: string;
  /** The path of the route, as in the transport's option `api`. Default `/api/chat`. */
  readonly api?: string;
  /** A chat expires after this time without a write. Default: never. */
  readonly ttlMinutes?: number;
  /** Lets a running answer take a new message, if `runChat` has the option `steering`. Default: the message waits for its end. */
  readonly steering?: boolean;
  /** The limit of a request's body, in which `DefaultChatTransport` sends all messages. Default 32 MiB. */
  readonly maxBodyBytes?: number;
  /** The limit of a user's message as JSON, with its files. Default: 768 KiB without them. */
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
  if (options.namespace?.endsWith('*'))
    throw new TypeError(
      'chatRoute needs one namespace, but has a pattern; create a route for the tenant of each request',
    );
  const route = new Route(client, options);
  return (request) => route.respond(request);
}

class Route {
  private readonly namespace: string;
  private readonly api: string;

  constructor(
    private readonly client: Client,
    private readonly options: ChatRouteOptions,
  ) {
    this.namespace = options.namespace ?? 'ai-sdk';
    this.api = options.api ?? '/api/chat';
    // Checks the time to live here, where a mistake is seen at once, and not in the worker.
    new SessionLogs(client, this.namespace, { framework: 'ai-sdk', ttlMinutes: options.ttlMinutes });
  }

  async respond(request: Request): Promise<Response> {
    try {
      return await this.dispatch(request);
    } catch (error) {
      const { status, message } = error instanceof Refusal ? error : this.report(error);
      // `useChat` shows the body as the message of its error.
      return new Response(message, { status, headers: UNCACHED });
    }
  }

  private async dispatch(request: Request): Promise<Response> {
    const { method } = request;
    const { pathname, searchParams } = new URL(request.url);
    const base = this.api.replace(/\/$/, '');
    const path = /^(?:\/([^/]+)(?:(\/stream)|\/files\/([0-9a-f]{64}))?)?\/?$/.exec(
      pathname.slice(base.length),
    );
    if (!pathname.startsWith(base) || !path)
      throw new Refusal(404, `This path is not part of the chat route at ${this.api}.`);
    const [, id, stream, file] = path;
    const onRoot = this.options.owner ? ['GET', 'POST'] : ['POST'];
    const methods = id === undefined ? onRoot : file ? ['GET', 'HEAD'] : ['GET', 'DELETE'];
    if (!methods.includes(method))
      return new Response(`Use ${methods.join(' or ')}.`, {
        status: 405,
        headers: { allow: methods.join(', ') },
      });
    if (id === undefined) return method === 'GET' ? this.list(request, searchParams) : this.post(request);
    const chatId = checkedId('chat', id.replace(/%3A|%40/gi, decodeURIComponent));
    const action = method !== 'DELETE' ? 'read' : stream ? 'stop' : 'delete';
    const history = await this.open({ request, chatId, action });
    if (file) {
      const response = await history.files().respond(request, file, searchParams.get('type') ?? '');
      if (response) return response;
      throw new Refusal(404, 'The chat does not have this file.');
    }
    if (action === 'read')
      return stream
        ? this.resume(request, history, positionIn(searchParams, 'since'))
        : this.load(request, history, chatId, searchParams);
    if (action === 'delete') {
      await history.delete();
    } else {
      await history.stop();
      await history.read();
    }
    return new Response(null, { status: 204, headers: UNCACHED });
  }

  private async open(access: ChatAccess): Promise<History> {
    if ((await this.options.authorize(access)) !== true)
      throw new Refusal(403, `You are not allowed to do this in this chat: ${access.action}.`);
    return new History(this.client, this.namespace, access.chatId);
  }

  private async list(request: Request, query: URLSearchParams): Promise<Response> {
    const owner = await this.options.owner?.(request);
    if (!owner) throw new Refusal(403, 'You are not allowed to list chats.');
    const [limit, cursor] = [Number(query.get('limit') ?? 20), query.get('cursor') ?? undefined];
    const words = query.get('search')?.trim() || undefined;
    if (!Number.isInteger(limit) || limit < 1 || limit > MAX_PAGE_CHATS)
      throw new Refusal(400, `"limit" is invalid. Use 1 to ${MAX_PAGE_CHATS}.`);
    if (words && words.length > MAX_SEARCH_CHARACTERS)
      throw new Refusal(400, `"search" exceeds ${MAX_SEARCH_CHARACTERS} characters.`);
    const options = { owner, words, cursor, limit: limit + 1 };
    const sessions = await listSessions(this.client, this.namespace, options).catch((error: unknown) => {
      if (!(error instanceof RangeError || error instanceof InvalidRequestError)) throw error;
      throw new Refusal(
        400,
        '"cursor" or "search" is invalid. Pass the cursor of a response, and a few words.',
      );
    });
    const chats = sessions.slice(0, limit).map(({ sessionId: id, title, status, updatedAt, lastMessage }) => {
      return { id, title, status, updatedAt: updatedAt.toISOString(), preview: lastMessage?.text };
    });
    const list: ChatList = { chats, cursor: sessions[limit] && sessions[limit - 1]?.cursor };
    return Response.json(list, { headers: UNCACHED });
  }

  /** With `after`, waits until the chat or one of its runs has changed since that position. `since` is that of the page's messages. */
  private async load(
    request: Request,
    history: History,
    chatId: string,
    query: URLSearchParams,
  ): Promise<Response> {
    const objects = this.client.namespace(this.namespace);
    const [after, since] = [positionIn(query, 'after'), positionIn(query, 'since')];
    const headers = after === undefined ? UNCACHED : { ...UNCACHED, ...LAST_ON_CONNECTION };
    if (after !== undefined) {
      const timeout = new AbortController();
      const timer = setTimeout(() => timeout.abort(), POLL_MS);
      const signal = AbortSignal.any([request.signal, timeout.signal]);
      const changes = objects.watch({
        tags: { thread: chatId },
        fromCommit: after + 1,
        resync: 'continue',
        signal,
      });
      const { done } = await changes.next().finally(() => clearTimeout(timer));
      await changes.return();
      if (done) return new Response(null, { status: 204, headers });
    }
    const position = (await objects.timeline(LATEST)).newest.commit_seq;
    return Response.json({ ...(await history.state(since)), position }, { headers });
  }

  /** A page whose messages are outdated gets no stream, because it would lack the end of an earlier answer. */
  private async resume(request: Request, history: History, since: number | undefined): Promise<Response> {
    const [current] = await history.unfinished();
    if (current) {
      const joined = await history.lastJoined(current);
      if (since !== undefined && (await history.hasChangedSince(since)))
        return new Response(null, { status: 204, headers: UNCACHED });
      return this.stream(request, history, { runId: current.id, joined });
    }
    const errorText = (await history.read()).head?.error;
    if (errorText !== undefined) return chunkResponse({ type: 'error', errorText });
    return new Response(null, { status: 204, headers: UNCACHED });
  }

  private async post(request: Request): Promise<Response> {
    const { maxBodyBytes = 32 * 2 ** 20, maxMessageBytes, ttlMinutes } = this.options;
    const post = await readPost(request, { api: this.api, maxBodyBytes, maxMessageBytes });
    const access = { request, chatId: post.chatId, action: post.action, body: post.body };
    const history = await this.open(access);
    if ('message' in post) return this.send(access, history, post);
    const allowResults = async (): Promise<unknown> =>
      post.action === 'result' || this.open({ ...access, action: 'result' });
    const next = await submitResponses(
      history,
      history.files(ttlMinutes),
      post,
      request.signal,
      allowResults,
    );
    // This reason keeps the page from sending the answer again.
    if (!next) return chunkResponse({ type: 'finish', finishReason: 'interrupted' });
    return this.stream(request, history, next);
  }

  private async send(
    access: ChatAccess,
    history: History,
    { chatId, action, message, requestId }: NewMessage,
  ): Promise<Response> {
    const { request } = access;
    const { ttlMinutes, steering } = this.options;
    // After a failed request, `regenerate()` sends a message that is not stored yet.
    const earlier = action === 'send' ? undefined : await history.find(message.id, requestId);
    if (!earlier && action !== 'send') await this.open({ ...access, action: 'send' });
    const repeated = action === 'regenerate' ? earlier : undefined;
    // A second copy of a request, or a second click on Retry, must not start the answer from its beginning.
    const started = earlier?.runOfRequest ?? repeated?.unfinishedRetry;
    if (started) return this.stream(request, history, { runId: started });
    const context: unknown = await this.options.context?.(access);
    // If a later write is refused, the owner can still find and delete the chat with its files.
    await this.label(request, history, unpacked(repeated?.message ?? message));
    const input: ChatInput = {
      context,
      message: repeated?.message ?? (await this.withStoredFiles(history, chatId, message)),
      replaces: earlier !== undefined,
      keptSteps: repeated?.keptSteps,
      api: this.api,
      ttlMinutes,
      requestId,
    };
    const retryOf = repeated?.incompleteRun;
    // `interrupt` would let the queued messages run first.
    if (earlier && steering) await history.stop(({ input }) => !isChatInput(input) || !input.replaces);
    // Only a finished run passes its keys on.
    if (retryOf && !isFinished(await history.runs.stop(retryOf)))
      await history.runs.wait(retryOf, { signal: request.signal });
    const name = retryOf
      ? `retry${segment(repeated.lastRun ?? retryOf)}`
      : earlier
        ? generateId()
        : message.id;
    // Runs have the same texts as the session, so they must not outlive it.
    const retentionSeconds = Math.min(Math.ceil((ttlMinutes ?? Infinity) * 30), WEEK_SECONDS);
    const ifBusy = earlier ? 'interrupt' : steering ? 'join' : 'queue';
    const run = await this.client
      .runs(this.namespace, { retentionSeconds })
      .send(chatId, input, { id: runIdOf(chatId, name), ifBusy, retryOf })
      .catch(refuseMessage);
    const unfinished = await history.unfinished();
    const place = unfinished.findIndex(({ id }) => id === run.id);
    const mayBeTaken = ifBusy === 'join' && place < 0 && unfinished.length > 0;
    const response = this.stream(request, history, { runId: run.id });
    if (place > 0 || mayBeTaken) {
      response.headers.set(QUEUED_HEADER, 'true');
      response.headers.set('access-control-expose-headers', QUEUED_HEADER);
    }
    return response;
  }

  private async withStoredFiles(history: History, chatId: string, message: UIMessage): Promise<UIMessage> {
    const [files, path] = [history.files(this.options.ttlMinutes), filesPathOf(this.api, chatId)];
    const parts: UIMessage['parts'] = [];
    for (const part of message.parts)
      parts.push(isFilePart(part) ? { ...part, url: await files.storedUrlOf(part.url, path) } : part);
    return packed({ ...message, parts });
  }

  private async label(request: Request, history: History, message: UIMessage): Promise<void> {
    const { owner, title, ttlMinutes } = this.options;
    if (!owner && !title) return;
    await history.label(ttlMinutes, {
      owner: () => owner?.(request),
      title: () =>
        title?.(message) ?? textOf(message.parts).replace(/\s+/g, ' ').trim().slice(0, TITLE_CHARACTERS),
    });
  }

  private stream(
    { signal }: Request,
    history: History,
    answer: Pick<AnswerRequest, 'runId' | 'joined' | 'afterQuestion'>,
  ): Response {
    const onError = (error: unknown): string => this.report(error).message;
    return answerResponse({ ...answer, history, signal, onError });
  }

  private report(error: unknown): Refusal {
    if (this.options.onError) this.options.onError(error);
    // eslint-disable-next-line no-console -- The only output that every runtime has.
    else console.error('agentstate: a request of a chat has failed:', error);
    // The transport repeats a request after 503, also a large upload.
    if (error instanceof StorageFullError) return new Refusal(507, 'The storage for chats is full.');
    return new Refusal(503, UNAVAILABLE);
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

function positionIn(query: URLSearchParams, name: string): number | undefined {
  const value = query.get(name);
  if (value === null) return undefined;
  if (/^\d{1,15}$/.test(value)) return Number(value);
  throw new Refusal(400, `"${name}" is invalid. Pass the position of a response.`);
}
