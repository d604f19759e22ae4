// The page's part of the package. It imports no other package than the AI SDK.
import {
  type AbstractChat,
  APICallError,
  type ChatTransport,
  DefaultChatTransport,
  type DynamicToolUIPart,
  generateId,
  type HttpChatTransportInitOptions,
  isToolUIPart,
  type ToolUIPart,
  type UIMessage,
  type UIMessageChunk,
} from 'ai';
import type { ChatUpdate } from './history.js';
import { type ChatList, keyOf, QUEUED_HEADER, UNAVAILABLE } from './turns.js';

const RETRY_MS = 1_000;
const SEND_ATTEMPTS = 60;

type Chunks = ReadableStream<UIMessageChunk>;
type Send<Message extends UIMessage> = Parameters<ChatTransport<Message>['sendMessages']>[0];
type Call = ToolUIPart | DynamicToolUIPart;
type Loaded = ChatUpdate & { readonly position: number };

/** A `Chat`. Unlike that class, this type also fits the chats of another copy of the AI SDK. */
export type FollowedChat<Message extends UIMessage = UIMessage> = Pick<
  AbstractChat<Message>,
  'id' | 'messages' | 'status' | 'error' | 'clearError' | 'resumeStream'
> & { readonly sendMessage: () => Promise<void> };

/** Options of {@link AgentStateTransport}, as in `DefaultChatTransport`. */
export type AgentStateTransportOptions = Pick<
  HttpChatTransportInitOptions<UIMessage>,
  'api' | 'credentials' | 'headers' | 'body' | 'fetch'
>;

/**
 * The transport of one `Chat` to a `chatRoute`. Unlike `DefaultChatTransport`, it can follow and stop the chat, sends a
 * message without its history, and sends it again while the web server is down.
 */
export class AgentStateTransport<
  Message extends UIMessage = UIMessage,
> extends DefaultChatTransport<Message> {
  declare protected fetch: typeof fetch;
  /** Ends the open response or the wait for a change. One response at a time writes the chat's messages. */
  private reader = new AbortController();
  /** The requests and responses that are under way. */
  private readonly busy = new Set<Promise<unknown>>();
  private lastSend: Promise<unknown> = Promise.resolve();
  private following: AbortSignal | undefined;
  /** Whether the route has queued the last message behind another answer. */
  private wasQueued = false;
  /** The last request, while the chat shows its error. `regenerate` then repeats it. */
  private failed: { readonly request: Send<Message>; readonly error: unknown } | undefined;
  /** For each call that a response has shown, whether the route still lacks its result. */
  private readonly calls = new Map<string, boolean>();
  /** The calls of a waiting answer that need no response from this page. */
  private unasked: Loaded['unasked'];
  /** Whether an outage has ended a response since the last load. `regenerate` then resumes it, because its answer can be sound. */
  private wasCut = false;
  /** The position of the loaded messages, while the transport resumes their answer. */
  private resumedAt: number | undefined;

  constructor(options: AgentStateTransportOptions = {}) {
    super(options);
    this.fetch = async (url, request) => {
      const response = await (options.fetch ?? fetch)(url, request);
      if (request?.method === 'POST') this.wasQueued = response.headers.has(QUEUED_HEADER);
      return response;
    };
    this.prepareReconnectToStreamRequest = ({ id }) => {
      const since = this.resumedAt;
      return since === undefined
        ? {}
        : { api: this.urlOf(`${encodeURIComponent(id)}/stream?since=${since}`) };
    };
  }

  /**
   * Loads the chat, and keeps it equal to the stored one until the returned function is called. If the route refuses a
   * request, that ends too, and `onRefusal` gets the error. By default, it becomes an unhandled rejection.
   */
  follow(chat: FollowedChat<Message>, onRefusal: (error: Error) => void = rethrow): () => void {
    const ended = new AbortController();
    this.following = ended.signal;
    this.synchronize(chat, ended.signal).catch((error: Error) => {
      ended.abort();
      onRefusal(error);
    });
    return () => ended.abort();
  }

  /** Stops the answer and the queued ones for all readers. The partial answer and the user's messages stay. */
  async stop(chatId: string): Promise<void> {
    await this.inOrder(() => this.request('DELETE', `${encodeURIComponent(chatId)}/stream`));
  }

  /** Stops a chat, and deletes it with its files. */
  async delete(chatId: string): Promise<void> {
    await this.inOrder(() => this.request('DELETE', encodeURIComponent(chatId)));
  }

  /** Returns a page of the user's chats. The route needs the option `owner`. */
  async list(
    options: { search?: string; cursor?: string | undefined; limit?: number } = {},
  ): Promise<ChatList> {
    const given = Object.entries(options).filter(([, value]) => value !== undefined);
    const query = new URLSearchParams(given.map(([name, value]) => [name, `${value}`]));
    return (await (await this.request('GET', `?${query.toString()}`)).json()) as ChatList;
  }

  /** The `sendAutomaticallyWhen` of a chat with approvals, or with tools that run in the browser. */
  readonly hasResponses = ({ messages }: { readonly messages: readonly UIMessage[] }): boolean =>
    messages.some((message) => this.isResponded(message));

  /** Called by the `Chat`. */
  override async sendMessages(options: Send<Message>): Promise<Chunks> {
    const { messages, abortSignal } = options;
    const isFollowed = this.following?.aborted === false;
    const isRetry = isFollowed && options.trigger === 'regenerate-message' && options.messageId === undefined;
    if (isRetry && this.wasCut && !this.failed) {
      const resumed = this.inOrder(() => super.reconnectToStream(options), abortSignal);
      return this.read(
        resumed.then((chunks) => chunks ?? emptyResponse()),
        this.replaceReader(abortSignal),
      );
    }
    const request = { ...((isRetry && this.failed?.request) || this.requestOf(options)), abortSignal };
    this.failed = undefined;
    const [message] = request.messages;
    const isBehind =
      request.trigger === 'submit-message' && request.messageId === undefined && this.busy.size > 0;
    const named = messages.find(({ id }) => id === options.messageId && options.trigger === 'submit-message');
    // The `Chat` applies the response to the message that it has named, or appends it.
    const isLeftToFollower = isFollowed && (isBehind || message?.id !== (named ?? messages.at(-1))?.id);
    const signal = isLeftToFollower && this.busy.size > 0 ? undefined : this.replaceReader(abortSignal);
    const send = async (): Promise<Chunks> => {
      const chunks = await super.sendMessages(request);
      for (const { toolCallId } of message ? lastCallsOf(message) : [])
        this.calls.set(keyOf(message?.id, toolCallId), false);
      // While a response is open, the page would miss the earlier answer, and the `Chat` would send no approval.
      if (!isLeftToFollower && !(isFollowed && this.wasQueued)) return chunks;
      await chunks.cancel();
      return emptyResponse();
    };
    const response = this.inOrder(send, abortSignal).catch((error: unknown) => {
      this.failed = { request, error };
      throw error;
    });
    return this.read(response, signal);
  }

  /** Called by the `Chat`. */
  override async reconnectToStream(
    options: Parameters<ChatTransport<Message>['reconnectToStream']>[0],
  ): Promise<Chunks | null> {
    const abortSignal = this.replaceReader(options.abortSignal);
    const chunks = await this.track(super.reconnectToStream({ ...options, abortSignal }));
    return chunks && this.read(Promise.resolve(chunks), abortSignal);
  }

  private requestOf(options: Send<Message>): Send<Message> {
    const { trigger, messageId, messages } = options;
    const names = trigger === 'submit-message' && messageId !== undefined;
    const named = messages.find(({ id }) => names && id === messageId);
    // After a response, the `Chat` names its last message, also if an earlier one has the approvals.
    const responded = messages.find((one) => names && this.isResponded(one));
    const message = responded ?? named ?? messages.at(-1);
    const body = { ...options.body, agentstateRequestId: generateId() };
    return { ...options, body, messages: message ? [message] : [], messageId: responded?.id ?? messageId };
  }

  private isResponded(message: UIMessage): boolean {
    const calls = lastCallsOf(message);
    const isAwaited = (call: Call): boolean =>
      isOpen(call) && !this.unasked?.includes(keyOf(message.id, call.toolCallId));
    return (
      (this.unsentOf(message).length > 0 || calls.some(({ state }) => state === 'approval-responded')) &&
      !calls.some(isAwaited)
    );
  }

  private async synchronize(chat: FollowedChat<Message>, ended: AbortSignal): Promise<void> {
    let stored: Loaded | undefined;
    let isCurrent = false;
    for (;;) {
      while (this.busy.size > 0) await Promise.allSettled(this.busy);
      if (ended.aborted) return;
      const signal = this.replaceReader(ended);
      try {
        const query = stored
          ? `?since=${stored.position}${isCurrent ? `&after=${stored.position}` : ''}`
          : '';
        const response = await this.request('GET', encodeURIComponent(chat.id) + query, signal);
        if (response.status === 204) continue;
        const loaded = (await response.json()) as Loaded;
        signal.throwIfAborted();
        [this.unasked, this.wasCut] = [loaded.unasked, false];
        if (chat.error !== this.failed?.error) this.failed = undefined;
        const isOutdated = isOutage(chat.error) || (!loaded.error && chat.error?.message === stored?.error);
        if (isOutdated && !this.failed) chat.clearError();
        stored = {
          ...loaded,
          messages: [...(stored?.messages.slice(0, loaded.kept ?? 0) ?? []), ...loaded.messages],
        };
        chat.messages = this.withUnsent(
          stored.messages.map((one) => this.withUnsentResults(one as Message, chat)),
        );
        isCurrent = stored.status !== 'answering';
        // A result can have waited in the page for an approval that an operator has given since.
        const isReleased = (one: Message): boolean => this.unsentOf(one).length > 0 && this.isResponded(one);
        if (this.unasked?.length && !this.failed && chat.messages.some(isReleased)) await chat.sendMessage();
        else if (this.needsStream(chat, stored)) await this.resume(chat, stored);
        if (chat.status === 'error' && !isCurrent) await pause();
      } catch (error) {
        if (APICallError.isInstance(error) && !error.isRetryable) throw error;
        isCurrent = false;
        if (!signal.aborted) await pause();
      }
    }
  }

  private async resume(chat: FollowedChat<Message>, { position }: Loaded): Promise<void> {
    this.resumedAt = position;
    await chat.resumeStream().finally(() => (this.resumedAt = undefined));
  }

  /** Returns the calls whose results the page has, and the route lacks. */
  private unsentOf(message: UIMessage): Call[] {
    return lastCallsOf(message).filter(
      (call) => !isOpen(call) && this.calls.get(keyOf(message.id, call.toolCallId)),
    );
  }

  /** A result waits in the page until the other calls of its step have their responses. */
  private withUnsentResults(stored: Message, chat: FollowedChat<Message>): Message {
    if (!lastCallsOf(stored).some(isOpen)) return stored;
    const unsent = this.unsentOf(chat.messages.find(({ id }) => id === stored.id) ?? stored);
    const parts = stored.parts.map((part) => {
      const isAsked = isToolUIPart(part) && part.state === 'input-available';
      return (isAsked && unsent.find(({ toolCallId }) => toolCallId === part.toolCallId)) || part;
    });
    return { ...stored, parts };
  }

  /** A message that the route has refused stays the last one, as in any `Chat`. */
  private withUnsent(stored: readonly Message[]): Message[] {
    const { trigger, messages: [unsent] = [] } = this.failed?.request ?? {};
    if (trigger !== 'submit-message' || unsent?.role !== 'user') return [...stored];
    const at = stored.findIndex(({ id }) => id === unsent.id);
    return [...stored.slice(0, at < 0 ? undefined : at), unsent];
  }

  /** Only a response can set the error of a `Chat`, or call its `onToolCall`. */
  private needsStream(chat: FollowedChat<Message>, { status, messages }: Loaded): boolean {
    if (status === 'failed') return chat.error === undefined;
    if (status !== 'waiting') return status === 'answering';
    const isNew = (id: string, call: Call): boolean =>
      call.state === 'input-available' && !this.calls.has(keyOf(id, call.toolCallId));
    return messages.some((message) => lastCallsOf(message).some((call) => isNew(message.id, call)));
  }

  private replaceReader(other: AbortSignal | undefined): AbortSignal {
    this.reader.abort();
    this.reader = new AbortController();
    return AbortSignal.any(other ? [this.reader.signal, other] : [this.reader.signal]);
  }

  /** The transport is busy until the chat has read the response. */
  private async read(response: Promise<Chunks>, signal: AbortSignal | undefined): Promise<Chunks> {
    let messageId: string | undefined;
    [this.unasked, this.wasCut] = [undefined, false];
    const { readable, writable } = new TransformStream<UIMessageChunk, UIMessageChunk>({
      transform: (chunk, controller) => {
        if (chunk.type === 'start') messageId ??= chunk.messageId;
        if (chunk.type === 'error') this.wasCut = chunk.errorText === UNAVAILABLE;
        if ('toolCallId' in chunk)
          this.calls.set(
            keyOf(messageId, chunk.toolCallId),
            chunk.type === 'tool-input-available' && !chunk.providerExecuted,
          );
        controller.enqueue(chunk);
      },
    });
    this.track(response.then((chunks) => chunks.pipeTo(writable, { signal }))).catch(() => undefined);
    await response;
    return readable;
  }

  private track<Result>(work: Promise<Result>): Promise<Result> {
    const tracked: Promise<Result> = work
      .catch((error: unknown) => {
        this.wasCut ||= isOutage(error);
        throw error;
      })
      .finally(() => this.busy.delete(tracked));
    this.busy.add(tracked);
    return tracked;
  }

  /** Keeps the order of requests while they are repeated. The route ignores a second copy of a request. */
  private inOrder<Result>(send: () => Promise<Result>, signal?: AbortSignal): Promise<Result> {
    const result = this.lastSend.then(async () => {
      for (let attempt = 1; ; attempt++) {
        try {
          return await send();
        } catch (error) {
          if (!isOutage(error) || attempt === SEND_ATTEMPTS || signal?.aborted) throw error;
          await pause();
        }
      }
    });
    this.lastSend = result.catch(() => undefined);
    return result;
  }

  private urlOf(path: string): string {
    return path.startsWith('?') ? this.api + path : this.api.replace(/\/?$/, `/${path}`);
  }

  private async request(method: string, path: string, signal?: AbortSignal): Promise<Response> {
    const url = this.urlOf(path);
    const [headers, credentials] = [await resolved(this.headers), await resolved(this.credentials)];
    const response = await this.fetch(url, { method, headers, credentials, signal });
    if (response.ok) return response;
    const [message, statusCode] = [await response.text(), response.status];
    throw new APICallError({ message, url, statusCode, requestBodyValues: undefined });
  }
}

/**
 * The `sendAutomaticallyWhen` of a chat with approvals. Unlike the AI SDK's function, it also finds an answer that has queued
 * messages after it.
 */
export function hasApprovalResponses({ messages }: { readonly messages: readonly UIMessage[] }): boolean {
  return messages.some(isApproved);
}

/** Whether the user has responded to all requests for approval in a message, and the answer has not continued yet. */
function isApproved(message: UIMessage): boolean {
  const calls = lastCallsOf(message);
  return calls.some(({ state }) => state === 'approval-responded') && !calls.some(isOpen);
}

const lastCallsOf = ({ parts }: UIMessage): Call[] =>
  parts.slice(parts.findLastIndex(({ type }) => type === 'step-start') + 1).filter(isToolUIPart);

const isOpen = ({ state, providerExecuted }: Call): boolean =>
  state === 'approval-requested' || (state === 'input-available' && !providerExecuted);

/** Its reason keeps the `Chat` from sending another request automatically. */
const emptyResponse = (): Chunks =>
  new ReadableStream({
    start(controller) {
      controller.enqueue({ type: 'finish', finishReason: 'interrupted' });
      controller.close();
    },
  });

/** `fetch` reports a lost connection as a `TypeError`. */
const isOutage = (error: unknown): boolean =>
  error instanceof TypeError ||
  (error instanceof Error && error.message === UNAVAILABLE) ||
  (APICallError.isInstance(error) && [502, 503, 504].includes(error.statusCode ?? 0));

function rethrow(error: Error): never {
  throw error;
}

const pause = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, RETRY_MS));

const resolved = async <Value>(
  given: Value | PromiseLike<Value> | (() => Value | PromiseLike<Value>),
): Promise<Value> => (typeof given === 'function' ? (given as () => Value)() : given);
