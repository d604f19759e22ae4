// An application for the tests: the route, workers, a scripted model, and pages with the AI SDK's own client.
import { randomUUID } from 'node:crypto';
import {
  type AnswerOptions,
  type ChatAgent,
  type ChatInput,
  chatRoute,
  type ChatRouteOptions,
  type ChatState,
  readChat,
  runChat,
  type RunChatOptions,
} from '@agentstate/ai-sdk';
import { AgentStateTransport } from '@agentstate/ai-sdk/browser';
import { Client, type Runs } from '@agentstate/client';
import {
  AbstractChat,
  type ChatInit,
  type ChatState as PageState,
  DefaultChatTransport,
  getToolName,
  isStepCount,
  isToolUIPart,
  lastAssistantMessageIsCompleteWithApprovalResponses,
  tool,
  type UIMessage,
} from 'ai';
import { MockLanguageModelV4 } from 'ai/test';
import { z } from 'zod';

type Call = Parameters<MockLanguageModelV4['doStream']>[0];
type Part =
  Awaited<ReturnType<MockLanguageModelV4['doStream']>>['stream'] extends ReadableStream<infer One>
    ? One
    : never;

export const API = 'http://127.0.0.1/api/chat';
export const SECRET = 'sk-secret-key';
export const client = new Client();

const USAGE = {
  inputTokens: { total: 1, noCache: 1, cacheRead: 0, cacheWrite: 0 },
  outputTokens: { total: 1, text: 1, reasoning: 0 },
};

/** The deadline only ends a hanging test. */
export const until = <Value>(check: () => Value | Promise<Value>): Promise<Value> =>
  vi.waitFor(check, { timeout: 60_000, interval: 10 });

/** Returns one line for each message, such as `assistant: Hello [refund output-available]`. */
export const linesOf = (messages: readonly UIMessage[]): string[] =>
  messages.map(({ role, parts }) => {
    const texts = parts.flatMap((part) =>
      isToolUIPart(part)
        ? `[${getToolName(part)} ${part.state}]`
        : part.type === 'text'
          ? part.text.trim()
          : [],
    );
    return `${role}: ${texts.filter(Boolean).join(' ')}`.trim();
  });

export class Page extends AbstractChat<UIMessage> {
  constructor(options: ChatInit<UIMessage>) {
    const state: PageState<UIMessage> = {
      status: 'ready',
      error: undefined,
      messages: options.messages ?? [],
      pushMessage: (message) => void (state.messages = [...state.messages, structuredClone(message)]),
      popMessage: () => void (state.messages = state.messages.slice(0, -1)),
      replaceMessage: (at, message) =>
        void (state.messages = state.messages.with(at, structuredClone(message))),
      snapshot: (value) => structuredClone(value),
    };
    super({ id: 'chat', ...options, state });
  }

  get approvalIds(): string[] {
    const parts = this.messages.flatMap(({ parts }) => parts.filter(isToolUIPart));
    return parts.flatMap((part) => (part.state === 'approval-requested' ? part.approval.id : []));
  }

  async shows(...lines: string[]): Promise<void> {
    await until(() => expect(linesOf(this.messages)).toEqual(lines));
  }
}

/**
 * The user's message is the model's script. `|` separates steps. In a step, `@name` calls a tool, `...` waits for `open()`,
 * `!` fails, and any other word is text.
 */
export class Application {
  readonly namespace = randomUUID();
  readonly runs: Runs<ChatInput> = client.runs(this.namespace);
  /** The scripts of the steps that the model has started. */
  readonly modelCalls: string[] = [];
  readonly prompts: Call['prompt'][] = [];
  readonly toolCalls: string[] = [];
  readonly errors: unknown[] = [];
  /** Whether the model ignores `!`. */
  isRepaired = false;
  suspendAfterSeconds: number | undefined;
  /** Aborted while the web server is down. */
  web = new AbortController();
  private gate = gate();
  private readonly ending = new AbortController();
  private readonly workers: Promise<void>[] = [];
  private readonly route: (request: Request) => Promise<Response>;

  constructor(options: Partial<ChatRouteOptions> = {}) {
    const onError = (error: unknown): void => void this.errors.push(error);
    this.route = chatRoute(client, { namespace: this.namespace, authorize: () => true, onError, ...options });
  }

  readonly fetch: typeof fetch = async (url, init) => {
    const { signal: web } = this.web;
    web.throwIfAborted();
    const signal = AbortSignal.any(init?.signal ? [web, init.signal] : [web]);
    const response = await this.route(new Request(new URL(url as string, API), { ...init, signal }));
    signal.throwIfAborted();
    return new Response(response.body?.pipeThrough(new TransformStream(), { signal }), response);
  };

  post(body: object): Promise<Response> {
    const headers = { 'content-type': 'application/json' };
    return this.fetch(API, { method: 'POST', headers, body: JSON.stringify({ id: 'chat', ...body }) });
  }

  stop(): Promise<Response> {
    return this.fetch(`${API}/chat/stream`, { method: 'DELETE' });
  }

  read(chatId = 'chat'): Promise<ChatState> {
    return readChat(client, this.namespace, chatId);
  }

  async stores(...lines: string[]): Promise<void> {
    await until(async () => expect(linesOf((await this.read()).messages)).toEqual(lines));
  }

  /** A page with nothing of this package. */
  page(options: ChatInit<UIMessage> = {}): Page {
    const transport = new DefaultChatTransport({ api: API, fetch: this.fetch });
    return new Page({
      transport,
      sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithApprovalResponses,
      ...options,
    });
  }

  followingPage(
    onRefusal?: (error: Error) => void,
    options: ChatInit<UIMessage> = {},
    fetch = this.fetch,
  ): Page {
    const transport = new AgentStateTransport({ api: API, fetch });
    const page = new Page({ transport, sendAutomaticallyWhen: transport.hasResponses, ...options });
    this.ending.signal.addEventListener('abort', transport.follow(page, onRefusal));
    return page;
  }

  /** Starts a worker, and returns the function that shuts it down. By default, that cancels its calls at once. */
  worker(
    changes: Partial<AnswerOptions> | ChatAgent = {},
    options?: RunChatOptions,
    drainSeconds = 0,
  ): () => Promise<void> {
    const stopped = new AbortController();
    const answer = 'version' in changes ? changes : { ...this.answer(), ...changes };
    const serving = this.runs.serve(runChat(client, answer, options), {
      drainSeconds,
      suspendAfterSeconds: this.suspendAfterSeconds,
      signal: AbortSignal.any([stopped.signal, this.ending.signal]),
      ttlSeconds: 60,
      maxAttempts: 2,
      retryDelayMs: 1,
      onError: () => undefined,
    });
    this.workers.push(serving);
    return () => (stopped.abort(), serving);
  }

  /** Starts a worker, and returns the function that cuts it off from the node. Its lease then expires. */
  doomedWorker(): () => Promise<void> {
    const killed = new AbortController();
    const signal = AbortSignal.any([killed.signal, this.ending.signal]);
    const send: typeof fetch = (url, init) =>
      fetch(url, { ...init, signal: AbortSignal.any(init?.signal ? [signal, init.signal] : [signal]) });
    const own = new Client({ fetch: send, retry: { maxRetries: 0 } });
    const options = { signal, ttlSeconds: 5, drainSeconds: 0, onError: () => undefined };
    const serving = own.runs(this.namespace).serve(runChat(own, this.answer()), options);
    return () => (killed.abort(), serving.catch(() => undefined));
  }

  /** Lets every `...` and every call of the tool `slow` continue, until `close`. */
  open(): void {
    this.gate.open();
  }

  close(): void {
    this.gate = gate();
  }

  async end(): Promise<void> {
    this.ending.abort();
    this.web.abort();
    await Promise.all(this.workers);
  }

  answer(): AnswerOptions {
    const named = (name: string, result: (signal?: AbortSignal) => unknown = () => `${name} is done`) =>
      tool({
        inputSchema: z.object({ order: z.number() }),
        execute: (_, { abortSignal }) => (this.toolCalls.push(name), result(abortSignal)),
      });
    return {
      model: new MockLanguageModelV4({
        doStream: (call) => Promise.resolve({ stream: streamOf(this.respond(call)) }),
      }),
      tools: {
        look: named('look'),
        refund: named('refund'),
        slow: named('slow', (signal) => this.gate.pass(signal)),
        locate: tool({ inputSchema: z.object({}), outputSchema: z.string() }),
        broken: named('broken', () => Promise.reject(new RangeError('no such order'))),
      },
      toolApproval: { refund: 'user-approval' },
      stopWhen: isStepCount(5),
      onError: ({ error }) => void this.errors.push(error),
    };
  }

  private async *respond({ prompt, abortSignal }: Call): AsyncGenerator<Part> {
    const at = prompt.findLastIndex(({ role }) => role === 'user');
    const step = prompt.slice(at).filter(({ role }) => role === 'assistant').length;
    const { text } = prompt[at]?.content.at(-1) as { type: 'text'; text: string };
    const script = text.split('|')[step]?.trim() ?? '';
    this.modelCalls.push(script);
    this.prompts.push(prompt);
    yield { type: 'response-metadata', timestamp: new Date() };
    yield { type: 'text-start', id: '0' };
    const words = script.split(' ');
    for (const word of words.filter((one) => !one.startsWith('@'))) {
      if (word === '...') await this.gate.pass(abortSignal);
      else if (word === '!' && this.isRepaired) continue;
      else if (word === '!') yield { type: 'error', error: new Error(`invalid key ${SECRET}`) };
      else
        yield* [word.slice(0, 1), `${word.slice(1)} `].map((delta): Part => ({
          type: 'text-delta',
          id: '0',
          delta,
        }));
    }
    yield { type: 'text-end', id: '0' };
    const calls = words.filter((word) => word.startsWith('@'));
    // Some providers number the calls of each step from 0.
    for (const [index, call] of calls.entries())
      yield { type: 'tool-call', toolCallId: `call-${index}`, toolName: call.slice(1), input: '{"order":7}' };
    yield {
      type: 'finish',
      usage: USAGE,
      finishReason: { unified: calls.length > 0 ? 'tool-calls' : 'stop', raw: undefined },
    };
  }
}

/** Returns a function that creates an application, which ends with its test. */
export function applications(): (options?: Partial<ChatRouteOptions>) => Application {
  const started: Application[] = [];
  afterEach(() => Promise.all(started.splice(0).map((one) => one.end())));
  return (options) => started[started.push(new Application(options)) - 1] as Application;
}

function gate(): { open(): void; pass(signal?: AbortSignal): Promise<void> } {
  let open!: () => void;
  const opened = new Promise<void>((resolve) => (open = resolve));
  const pass = (signal?: AbortSignal): Promise<void> =>
    new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      signal?.addEventListener('abort', () => reject(signal.reason as Error));
      void opened.then(resolve);
    });
  return { open, pass };
}

function streamOf(parts: AsyncGenerator<Part>): ReadableStream<Part> {
  return new ReadableStream({
    async pull(controller) {
      const next = await parts.next();
      if (next.done) controller.close();
      else controller.enqueue(next.value);
    },
  });
}
