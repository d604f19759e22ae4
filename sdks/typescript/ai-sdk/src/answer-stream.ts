// Turns the events of a run into the response that `useChat` reads.
import type { OutputEvent, Runs } from '@agentstate/client';
import { createUIMessageStreamResponse, type UIMessageChunk } from 'ai';
import { chunksOf, endingOf, isBoundary } from './chunks.js';
import { HIDDEN_ERROR } from './history.js';
import { answerIdOf, type ChatInput, type ChatOutput } from './turns.js';

/** Proxies close connections that are silent for a minute or less. */
const KEEP_ALIVE_MS = 15_000;

export interface AnswerRequest {
  readonly runs: Runs<ChatInput, ChatOutput>;
  readonly runId: string;
  /** The browser already has the answer up to this question. */
  readonly afterQuestion?: string | undefined;
  readonly signal: AbortSignal;
  /** Receives an error of the store, and returns the text for the user. */
  readonly onError: (error: unknown) => string;
}

/** The response ends with the run, or when the run waits for an approval. A closed connection doesn't stop the run. */
export function answerResponse(request: AnswerRequest): Response {
  const cancelled = new AbortController();
  const signal = AbortSignal.any([request.signal, cancelled.signal]);
  const chunks = chunksFor({ ...request, signal });
  const stream = new ReadableStream<UIMessageChunk>({
    async pull(controller) {
      try {
        const next = await chunks.next();
        if (!next.done) return controller.enqueue(next.value);
      } catch (error) {
        if (!signal.aborted) controller.enqueue({ type: 'error', errorText: request.onError(error) });
      }
      if (!cancelled.signal.aborted) controller.close();
    },
    async cancel() {
      cancelled.abort();
      await chunks.return();
    },
  });
  return createUIMessageStreamResponse({ stream, keepAliveMs: KEEP_ALIVE_MS });
}

async function* chunksFor({
  runs,
  runId,
  afterQuestion,
  signal,
}: AnswerRequest): AsyncGenerator<UIMessageChunk, void> {
  yield { type: 'start', messageId: answerIdOf(runId) };
  let output: OutputEvent[] = [];
  let isKnown = afterQuestion !== undefined;
  for await (const event of runs.events(runId, { signal })) {
    if (event.type === 'output') {
      output.push(event);
      if (!isKnown) yield event.data as UIMessageChunk;
    } else if (event.type === 'restart') {
      output = output.filter(({ offset }) => offset <= event.data.offset);
      // A worker voids at most the step that is under way, and the protocol has a chunk for that.
      if (!isKnown && chunksOf(output).findLast(isBoundary)?.type === 'start-step')
        yield { type: 'reset-step' };
    } else if (event.type === 'waiting') {
      if (event.data.id === afterQuestion) isKnown = false;
      if ((await runs.get(runId)).questions.some(({ id }) => id === event.data.id)) return;
    } else {
      const { status, output: result } = event.data;
      yield* endingOf(chunksOf(output));
      const error = status === 'failed' ? HIDDEN_ERROR : (result as ChatOutput | null)?.error;
      if (error !== undefined) yield { type: 'error', errorText: error };
      else if (status === 'stopped') yield { type: 'abort' };
    }
  }
}
