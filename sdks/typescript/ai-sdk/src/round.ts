// A round is one call of `streamText`. It lasts until the answer ends, or needs an approval or a result from the browser.
import type { RunContext, StepRetry } from '@agentstate/client';
import {
  convertToModelMessages,
  isToolUIPart,
  type ModelMessage,
  streamText,
  type TextStreamPart,
  ToolLoopAgent,
  type ToolSet,
  toUIMessageStream,
  type UIMessage,
  type UIMessageChunk,
  type UIMessageStreamOptions,
} from 'ai';
import { answerOf, chunksOf, isBoundary } from './chunks.js';
import { type Files, filesPathOf, isFilePart, noteOf } from './files.js';
import { HIDDEN_ERROR } from './history.js';
import { joinedIn, repliesOf } from './joined.js';
import { type Progress, Recorder } from './recorder.js';
import type { Steering } from './steering.js';
import { Timeouts } from './timeouts.js';
import type { ChatInput } from './turns.js';
import type { Work } from './work.js';

/** A route of 0.2 resolves no references, so its pages get the chunks that fit into a request unchanged. */
const INLINE_CHARACTERS = 900_000;
/** The error of a tool can quote a whole response, and its chunk must fit into a request. */
const ERROR_CHARACTERS = 100_000;

type StreamTextOptions<Tools extends ToolSet> = Parameters<typeof streamText<Tools>>[0];
type StreamPart = TextStreamPart<ToolSet>;
type Part = UIMessage['parts'][number];

/** The options of `streamText`, except those that the worker sets. */
export type AnswerOptions<Tools extends ToolSet = ToolSet> = Omit<
  StreamTextOptions<Tools>,
  'messages' | 'prompt' | 'abortSignal'
>;

/** A `ToolLoopAgent`. Unlike that class, this type also fits the agents of another copy of the AI SDK. */
export interface ChatAgent {
  readonly version: 'agent-v1';
  readonly tools: object;
}

/** Options of {@link runChat}. Most are those of the AI SDK's `toUIMessageStream`. `onError` returns the text that the user sees. */
export type RunChatOptions = Pick<
  UIMessageStreamOptions<UIMessage>,
  'onError' | 'redactToolErrors' | 'messageMetadata' | 'sendReasoning' | 'sendSources'
> & {
  /** Calls a tool again after an error, before the model gets that error. Default: no such retries. */
  readonly retry?: StepRetry | undefined;
  /**
   * Gives the messages that arrive during an answer to the model before its next call. The route needs this option too.
   * During an open approval, a message waits; with `'decline'`, it declines that approval. Default false.
   */
  readonly steering?: boolean | 'decline' | undefined;
};

export interface RoundFailure {
  /** The text for the user. */
  readonly error: string;
  /** The error of the AI SDK, unless the round has timed out. */
  readonly cause: unknown;
  readonly hasStartedTools: boolean;
}

export class Round {
  private readonly ended = new AbortController();
  private readonly signal: AbortSignal;
  private readonly recorder: Recorder;
  private readonly timeouts: Timeouts;
  /** The chunks of the earlier rounds. */
  private readonly before: readonly UIMessageChunk[];
  /** The recorder repeats the steps that the output already has. */
  private knownBoundaries: number;
  private readonly knownSteps: number;
  /** Whether the output ends with a message for the next step. The results of approved tools precede it. */
  private endsWithMark: boolean;
  private readonly number: number;
  private startedSteps = 0;
  private withoutFiles: ReadonlySet<string> = new Set();
  private showProgress: (progress: Progress) => void = () => undefined;
  private error: string | undefined = HIDDEN_ERROR;
  private cause: unknown;

  constructor(
    private readonly run: RunContext<ChatInput>,
    private readonly work: Work,
    private readonly files: Files,
    private readonly answer: AnswerOptions | ChatAgent,
    private readonly options: RunChatOptions,
    private readonly steering: Steering | undefined,
  ) {
    const chunks = chunksOf(run.output);
    this.before = isInRound(chunks)
      ? chunks.slice(
          0,
          chunks.findLastIndex(({ type }) => type === 'start'),
        )
      : chunks;
    const known = chunks.slice(this.before.length);
    this.knownBoundaries = known.filter(isBoundary).length;
    this.knownSteps = known.filter(({ type }) => type === 'start-step').length;
    this.endsWithMark = joinedIn(chunks.at(-1)) !== undefined;
    this.number = roundsIn(this.before);
    this.timeouts = new Timeouts(work.root);
    this.recorder = new Recorder(run, work, files, this.number, this.ended.signal, options.retry, (one) =>
      this.showProgress(one),
    );
    this.signal = AbortSignal.any([this.recorder.signal, this.ended.signal]);
  }

  /** The model gets notes instead of the files of the messages in `withoutFiles`. */
  async stream(
    earlier: readonly UIMessage[],
    withoutFiles: ReadonlySet<string>,
  ): Promise<RoundFailure | undefined> {
    const { run, recorder, signal, options } = this;
    this.withoutFiles = withoutFiles;
    const observer = this.observer();
    const parts = await this.start(await this.promptOf(earlier));
    const chunks = toUIMessageStream({
      redactToolErrors: options.onError !== undefined,
      onError: () => HIDDEN_ERROR,
      ...options,
      stream: parts.pipeThrough(observer),
      tools: toolsOf(this.answer),
    });
    const reader = chunks.getReader();
    // The signal ends the loop at once, also if a tool ignores it. In a pipe, `emit` could run as a part of a stored call.
    const release = (): void => reader.releaseLock();
    signal.addEventListener('abort', release);
    try {
      for (let next; !signal.aborted && !(next = await reader.read()).done;) await this.write(next.value);
    } catch (error) {
      if (!signal.aborted) recorder.fail(error);
    }
    signal.removeEventListener('abort', release);
    this.timeouts.end();
    await run.flush().catch((error: unknown) => recorder.fail(error));
    // A tool that is about to return still stores its result.
    if (!run.isStopped) await recorder.settle();
    recorder.signal.throwIfAborted();
    const { error, cause } = this;
    return error === undefined ? undefined : { error, cause, hasStartedTools: recorder.hasStartedTools };
  }

  /** Notes the cause of a failure, and adds the progress of tools. That can overtake its call, for example with `smoothStream`. */
  private observer(): TransformStream<StreamPart, StreamPart> {
    const early = new Map<string, Progress>();
    // Before the first step, approved calls run, which the output already has.
    let shown: Set<string> | undefined;
    return new TransformStream({
      start: (controller) => {
        this.showProgress = (progress) => {
          if (shown?.has(progress.toolCallId) === false) early.set(progress.toolCallId, progress);
          else if (!this.signal.aborted) controller.enqueue(progress);
        };
      },
      transform: (part, controller) => {
        controller.enqueue(part);
        if (part.type === 'error') this.cause ??= part.error;
        if (part.type === 'start-step' || part.type === 'finish-step') shown = new Set();
        if (part.type !== 'tool-call') return;
        shown?.add(part.toolCallId);
        const progress = early.get(part.toolCallId);
        if (progress) controller.enqueue(progress);
        early.delete(part.toolCallId);
      },
    });
  }

  private async promptOf(earlier: readonly UIMessage[]): Promise<ModelMessage[]> {
    const isRetry = this.number === 0;
    const messages = [...earlier];
    for (const { to, chunks } of repliesOf(this.before)) {
      const answer = await answerOf('', chunks);
      if (to) messages.push(to.message);
      if (answer) messages.push({ ...answer, parts: isRetry ? answer.parts.map(restarted) : answer.parts });
    }
    return this.forModel(messages);
  }

  private async forModel(given: readonly UIMessage[]): Promise<ModelMessage[]> {
    const { withoutFiles } = this;
    const messages: UIMessage[] = [];
    for (const stored of given.flatMap(withoutBlanks)) {
      const message = await this.files.shown(stored);
      for (const [at, part] of message.parts.entries()) {
        if (!isFilePart(part)) continue;
        const url = withoutFiles.has(message.id) ? undefined : await this.files.dataUrlOf(part.url);
        message.parts[at] = url === undefined ? noteOf(part) : { ...part, url };
      }
      messages.push(message);
    }
    return convertToModelMessages(messages, { tools: toolsOf(this.answer), ignoreIncompleteToolCalls: true });
  }

  private async start(messages: ModelMessage[]): Promise<ReadableStream<StreamPart>> {
    const { answer } = this;
    const abortSignal = AbortSignal.any([this.signal, this.timeouts.signal]);
    if (!('version' in answer)) return streamText({ ...this.recorded(answer), messages, abortSignal }).stream;
    const { settings } = answer as ToolLoopAgent<unknown, ToolSet>;
    if (settings === undefined) throw new TypeError('runChat supports no other agents than ToolLoopAgent');
    const agent = new ToolLoopAgent<unknown, ToolSet>({
      ...settings,
      prepareCall: async (call) => {
        const prepared: object = (await settings.prepareCall?.(call)) ?? call;
        return this.recorded(prepared as AnswerOptions) as object as typeof call;
      },
    });
    return (await agent.stream({ messages, abortSignal, options: this.run.input.context })).stream;
  }

  private recorded(call: AnswerOptions): AnswerOptions {
    const { recorder, timeouts } = this;
    return {
      ...call,
      // Signatures protect a history that comes from the browser, and the calls that a retry restarts have none.
      experimental_toolApprovalSecret: undefined,
      tools: call.tools && recorder.tools(call.tools, timeouts),
      timeout: timeouts.begin(call.timeout),
      prepareStep: async (step) => {
        const joined = await this.messagesBefore(step.stepNumber, step.responseMessages);
        const messages = joined.length > 0 ? [...step.messages, ...joined] : undefined;
        timeouts.beginStep();
        const changes = await call.prepareStep?.(messages ? { ...step, messages } : step);
        return {
          ...changes,
          messages: changes?.messages ?? messages,
          model: recorder.model(changes?.model ?? step.model, step.stepNumber),
        };
      },
    };
  }

  /** An error ends the attempt. `streamText` would report it as an error of the model. */
  private async messagesBefore(step: number, responses: readonly ModelMessage[]): Promise<ModelMessage[]> {
    const { steering } = this;
    if (!steering || this.signal.aborted) return [];
    try {
      const next = { round: this.number, step, responses, isInOutput: step < this.knownSteps };
      const joined = await this.work.hold(() => steering.before(next));
      return joined.length > 0 ? await this.forModel(joined.map(({ message }) => message)) : [];
    } catch (error) {
      this.recorder.fail(error);
      throw error;
    }
  }

  private async write(chunk: UIMessageChunk): Promise<void> {
    if (this.signal.aborted) return;
    if (chunk.type === 'error' || chunk.type === 'abort') {
      this.error = chunk.type === 'error' ? chunk.errorText : HIDDEN_ERROR;
      return this.ended.abort();
    }
    // With other options, such as after a deployment, the call can end before the known steps do.
    if (chunk.type === 'finish') [this.error, this.knownBoundaries] = [undefined, 0];
    if (chunk.type === 'start-step') this.startedSteps++;
    if (this.knownBoundaries > 0) {
      if (isBoundary(chunk)) this.knownBoundaries--;
      return;
    }
    this.endsWithMark &&= !isBoundary(chunk);
    if (!this.endsWithMark) await this.work.hold(() => this.emit(chunk));
  }

  private async emit(chunk: UIMessageChunk): Promise<void> {
    const { run, files } = this;
    const { api } = run.input;
    if (chunk.type === 'start-step') await this.steering?.mark(this.number, this.startedSteps - 1);
    let stored =
      'errorText' in chunk ? { ...chunk, errorText: chunk.errorText.slice(0, ERROR_CHARACTERS) } : chunk;
    if (api !== undefined || JSON.stringify(chunk).length > INLINE_CHARACTERS) {
      if (chunk.type === 'tool-output-available')
        stored = { ...chunk, output: await files.shrink(chunk.output) };
      else if (chunk.type === 'file' || chunk.type === 'reasoning-file')
        stored = {
          ...chunk,
          url: await files.storedUrlOf(chunk.url, filesPathOf(api ?? '/api/chat', run.thread)),
        };
    }
    await run.emit(stored, { wait: false });
  }
}

export const toolsOf = (answer: AnswerOptions | ChatAgent): ToolSet | undefined =>
  answer.tools as ToolSet | undefined;

export const roundsIn = (chunks: readonly UIMessageChunk[]): number =>
  chunks.filter(({ type }) => type === 'finish').length;

export const isInRound = (chunks: readonly UIMessageChunk[]): boolean =>
  chunks.findLast(({ type }) => type === 'start' || type === 'finish')?.type === 'start';

/** A provider can refuse a blank text. If its message has no answer, it must not fail the later ones too. */
function withoutBlanks(message: UIMessage, at: number, all: readonly UIMessage[]): UIMessage | [] {
  if (message.role !== 'user' || all[at + 1]?.role !== 'user') return message;
  const parts = message.parts.filter((part) => part.type !== 'text' || part.text.trim() !== '');
  return parts.length > 0 ? { ...message, parts } : [];
}

/** A retry repeats the calls that had not returned, with their ids. `streamText` does that for approved calls. */
const restarted = (part: Part): Part =>
  isToolUIPart(part) && part.state === 'input-available' && !part.providerExecuted
    ? { ...part, state: 'approval-responded', approval: { id: `retry-${part.toolCallId}`, approved: true } }
    : part;
