// The worker: answers the message of one run.
import type { Client, RunContext, RunHandler } from '@agentstate/client';
import {
  convertToModelMessages,
  getToolName,
  isToolUIPart,
  streamText,
  type ToolSet,
  toUIMessageStream,
  type UIMessage,
  type UIMessageChunk,
  type UIMessageStreamOptions,
} from 'ai';
import { answerOf, chunksOf, isBoundary } from './chunks.js';
import { HIDDEN_ERROR, History } from './history.js';
import { Recorder } from './recorder.js';
import { answerIdOf, type ChatInput, type ChatOutput, isChatInput, messagesOf } from './turns.js';

type StreamTextOptions<Tools extends ToolSet> = Parameters<typeof streamText<Tools>>[0];

/** The options of `streamText`, except those that the worker sets. */
export type AnswerOptions<Tools extends ToolSet = ToolSet> = Omit<
  StreamTextOptions<Tools>,
  'messages' | 'prompt' | 'abortSignal'
>;

/** Options of {@link runChat}, as in the AI SDK's `toUIMessageStream`. `onError` returns the text that the user sees. */
export type RunChatOptions = Pick<
  UIMessageStreamOptions<UIMessage>,
  'onError' | 'redactToolErrors' | 'messageMetadata' | 'sendReasoning' | 'sendSources'
>;

/**
 * Returns a handler for `runs.serve`, which answers the messages of a `chatRoute` with `streamText`. `answer` has the
 * options of `streamText`, or returns them for a run, whose `thread` is the id of the chat.
 */
export function runChat<Tools extends ToolSet, Context = unknown>(
  client: Client,
  answer:
    | AnswerOptions<Tools>
    | ((run: RunContext<ChatInput<Context>>) => AnswerOptions<Tools> | Promise<AnswerOptions<Tools>>),
  options: RunChatOptions = {},
): RunHandler<unknown, ChatOutput> {
  return async (run) => {
    if (!isChatInput(run.input))
      throw new TypeError('the input has no message of a user; send it with chatRoute');
    const history = new History(client, run.namespace, run.thread);
    const { head, pending } = await history.read();
    const own = pending.find(({ id }) => id === run.id);
    // An earlier attempt has stored the whole turn.
    if (!own) return { error: head?.error };
    const chunks = (): UIMessageChunk[] => chunksOf(run.output);
    try {
      await run.resume(run.output.slice(0, chunks().findLastIndex(isBoundary) + 1));
      const turns = await history.store(own, chunks(), 'answering');
      const earlier = messagesOf(turns).filter(({ id }) => id !== answerIdOf(run.id));
      const call =
        typeof answer === 'function' ? await answer(run as RunContext<ChatInput<Context>>) : answer;
      let error: string | undefined;
      while (error === undefined) {
        if (chunks().at(-1)?.type === 'finish') {
          const questions = await questionsOf(chunks());
          if (questions.length === 0) break;
          if (questions.some(({ id }) => !run.answers.has(id))) await history.store(own, chunks(), 'waiting');
          const values = await Promise.all(questions.map(({ id, data }) => run.ask(id, data)));
          await Promise.all(questions.map(({ id }, at) => run.emit(responseOf(id, values[at]))));
        }
        error = await streamRound(run, earlier, call as AnswerOptions, options);
      }
      await history.store(own, chunks(), { error });
      return { error };
    } catch (error) {
      if (!run.isStopped) throw error;
      await history.store(own, chunks(), {});
      // Stores the queued messages that were stopped with this run.
      await history.read();
      throw error;
    }
  };
}

/** Calls `streamText` until the answer ends or needs an approval. If the model fails, returns the text for the user. */
async function streamRound(
  run: RunContext,
  earlier: readonly UIMessage[],
  call: AnswerOptions,
  options: RunChatOptions,
): Promise<string | undefined> {
  const chunks = chunksOf(run.output);
  const interrupted = chunks.findLastIndex(({ type }) => type === 'start');
  const isResumed = interrupted > chunks.findLastIndex(({ type }) => type === 'finish');
  const before = isResumed ? chunks.slice(0, interrupted) : chunks;
  // The recorder repeats the steps that the output already has.
  let knownBoundaries = chunks.slice(before.length).filter(isBoundary).length;
  const recorder = new Recorder(run, before.filter(({ type }) => type === 'finish').length);
  const { tools, prepareStep } = call;
  const answer = await answerOf('', before);
  const ended = new AbortController();
  const signal = AbortSignal.any([recorder.signal, ended.signal]);
  const result = streamText({
    ...call,
    messages: await convertToModelMessages(answer ? [...earlier, answer] : [...earlier], {
      tools,
      ignoreIncompleteToolCalls: true,
    }),
    abortSignal: signal,
    tools: tools && recorder.tools(tools),
    async prepareStep(step) {
      const changes = await prepareStep?.(step);
      return { ...changes, model: recorder.model(changes?.model ?? step.model, step.stepNumber) };
    },
  });
  const stream = toUIMessageStream({
    redactToolErrors: options.onError !== undefined,
    onError: () => HIDDEN_ERROR,
    ...options,
    stream: result.stream,
    tools,
  });
  let error: string | undefined = HIDDEN_ERROR;
  let emitted: Promise<void> | undefined;
  const fail = (reason: unknown): void => recorder.fail(reason);
  const write = (chunk: UIMessageChunk): void => {
    if (signal.aborted) return;
    if (chunk.type === 'error' || chunk.type === 'abort') {
      error = chunk.type === 'error' ? chunk.errorText : HIDDEN_ERROR;
      return ended.abort();
    }
    // With other options, such as after a deployment, the call can end before the known steps do.
    if (chunk.type === 'finish') [error, knownBoundaries] = [undefined, 0];
    if (knownBoundaries === 0)
      emitted = Promise.all([emitted, run.emit(chunk, { wait: false })]).then(ignore, fail);
    else if (isBoundary(chunk)) knownBoundaries--;
  };
  // The signal ends the pipe at once, also if a tool ignores it.
  await stream
    .pipeTo(new WritableStream({ write }), { signal, preventCancel: true })
    .catch((reason: unknown) => signal.aborted || fail(reason));
  await emitted?.then(run.flush).catch(fail);
  // In a handover, a tool that is about to return still stores its result.
  if (!run.isStopped) await recorder.settle();
  recorder.signal.throwIfAborted();
  return error;
}

const ignore = (): void => undefined;

async function questionsOf(chunks: readonly UIMessageChunk[]): Promise<{ id: string; data: object }[]> {
  return ((await answerOf('', chunks))?.parts ?? []).filter(isToolUIPart).flatMap((part) => {
    if (part.state !== 'approval-requested') return [];
    const { id, requestReason: reason } = part.approval;
    return { id, data: { tool: getToolName(part), input: part.input, reason } };
  });
}

/** Only `true` and `{approved: true}` approve. An operator's text is the reason of a denial. */
function responseOf(approvalId: string, value: unknown): UIMessageChunk {
  const { approved = value, reason = value } = Object(value) as { approved?: unknown; reason?: unknown };
  return {
    type: 'tool-approval-response',
    approvalId,
    approved: approved === true,
    ...(typeof reason === 'string' && { reason }),
  };
}
