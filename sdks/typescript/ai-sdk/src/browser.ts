// The page's part of the package. It imports no other package than the AI SDK.
import {
  type AbstractChat,
  APICallError,
  type ChatTransport,
  DefaultChatTransport,
  type HttpChatTransportInitOptions,
  isToolUIPart,
  type UIMessage,
  type UIMessageChunk,
} from 'ai';
import type { ChatState } from './history.js';
import { QUEUED_HEADER } from './turns.js';

const RETRY_MS = 1_000;
const SEND_ATTEMPTS = 60;

type Chunks = ReadableStream<UIMessageChunk>;

/** Options of {@link AgentStateTransport}, as in `DefaultChatTransport`. */
export type AgentStateTransportOptions = Pick<
  HttpChatTransportInitOptions<UIMessage>,
  'api' | 'credentials' | 'headers' | 'fetch'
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

  constructor(options: AgentStateTransportOptions = {}) {
    super(options);
    this.fetch = async (url, request) => {
      const response = await (options.fetch ?? fetch)(url, request);
      if (request?.method === 'POST') this.wasQueued = response.headers.has(QUEUED_HEADER);
      return response;
    };
  }

  /**
   * Loads the chat, and keeps it equal to the stored one until the returned function is called. If the route refuses a
   * request, that ends too, and `onRefusal` gets the error. By default, it becomes an unhandled rejection.
   */
  follow(chat: AbstractChat<Message>, onRefusal: (error: Error) => void = rethrow): () => void {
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

  /** Called by the `Chat`. */
  override async sendMessages(
    options: Parameters<ChatTransport<Message>['sendMessages']>[0],
  ): Promise<Chunks> {
    const { trigger, messageId, messages, abortSignal } = options;
    const isSubmit = trigger === 'submit-message';
    const named = (isSubmit && messages.find(({ id }) => id === messageId)) || messages.at(-1);
    // After a response, the `Chat` names its last message, also if an earlier one has the approvals.
    const approved = isSubmit && messageId !== undefined ? messages.find(isApproved) : undefined;
    const message = approved ?? named;
    const request = { ...options, messages: message ? [message] : [], messageId: approved?.id ?? messageId };
    const isFollowed = this.following?.aborted === false;
    const isBehind = isSubmit && messageId === undefined && this.busy.size > 0;
    const isLeftToFollower = isFollowed && (isBehind || message !== named);
    const signal = isLeftToFollower && this.busy.size > 0 ? undefined : this.replaceReader(abortSignal);
    const send = async (): Promise<Chunks> => {
      const chunks = await super.sendMessages(request);
      // While a response is open, the page would miss the earlier answer, and the `Chat` would send no approval.
      if (!isLeftToFollower && !(isFollowed && this.wasQueued)) return chunks;
      await chunks.cancel();
      return emptyResponse();
    };
    return this.read(this.inOrder(send, abortSignal), signal);
  }

  /** Called by the `Chat`. */
  override async reconnectToStream(
    options: Parameters<ChatTransport<Message>['reconnectToStream']>[0],
  ): Promise<Chunks | null> {
    const abortSignal = this.replaceReader(options.abortSignal);
    const chunks = await this.track(super.reconnectToStream({ ...options, abortSignal }));
    return chunks && this.read(Promise.resolve(chunks), abortSignal);
  }

  private async synchronize(chat: AbstractChat<Message>, ended: AbortSignal): Promise<void> {
    let query = '';
    for (;;) {
      while (this.busy.size > 0) await Promise.allSettled(this.busy);
      if (ended.aborted) return;
      const signal = this.replaceReader(ended);
      try {
        const response = await this.request('GET', encodeURIComponent(chat.id) + query, signal);
        if (response.status === 204) continue;
        const { messages, status, position } = (await response.json()) as ChatState & { position: number };
        signal.throwIfAborted();
        chat.messages = messages as Message[];
        if (isOutage(chat.error)) chat.clearError();
        query = status === 'answering' ? '' : `?after=${position}`;
        if (status !== 'answering') continue;
        await chat.resumeStream();
        if (chat.status === 'error') await pause();
      } catch (error) {
        if (APICallError.isInstance(error) && !error.isRetryable) throw error;
        query = '';
        if (!signal.aborted) await pause();
      }
    }
  }

  private replaceReader(other: AbortSignal | undefined): AbortSignal {
    this.reader.abort();
    this.reader = new AbortController();
    return AbortSignal.any(other ? [this.reader.signal, other] : [this.reader.signal]);
  }

  /** The transport is busy until the chat has read the response. */
  private async read(response: Promise<Chunks>, signal: AbortSignal | undefined): Promise<Chunks> {
    const { readable, writable } = new TransformStream<UIMessageChunk, UIMessageChunk>();
    this.track(response.then((chunks) => chunks.pipeTo(writable, { signal }))).catch(() => undefined);
    await response;
    return readable;
  }

  private track<Result>(work: Promise<Result>): Promise<Result> {
    const tracked: Promise<Result> = work.finally(() => this.busy.delete(tracked));
    this.busy.add(tracked);
    return tracked;
  }

  /** Keeps the order of requests while they are repeated. The route ignores a second copy of a message or an approval. */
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

  private async request(method: string, path: string, signal?: AbortSignal): Promise<Response> {
    const url = this.api.replace(/\/?$/, `/${path}`);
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
function isApproved({ parts }: UIMessage): boolean {
  const states = parts.filter(isToolUIPart).map(({ state }) => state);
  return states.includes('approval-responded') && !states.includes('approval-requested');
}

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
  (APICallError.isInstance(error) && [502, 503, 504].includes(error.statusCode ?? 0));

function rethrow(error: Error): never {
  throw error;
}

const pause = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, RETRY_MS));

const resolved = async <Value>(
  given: Value | PromiseLike<Value> | (() => Value | PromiseLike<Value>),
): Promise<Value> => (typeof given === 'function' ? (given as () => Value)() : given);
