// Turns the events of a run into the response that `useChat` reads.
import type { OutputEvent, Runs } from '@agentstate/client';
import { createUIMessageStream, createUIMessageStreamResponse, type UIMessageChunk } from 'ai';
import { chunksOf, isBoundary } from './chunks.js';
import { endingOf } from './ending.js';
import type { Files } from './files.js';
import { HIDDEN_ERROR } from './history.js';
import { answerIdOf, type ChatInput, type ChatOutput, isAsleep } from './turns.js';

/** Proxies close connections that are silent for a minute or less. */
const KEEP_ALIVE_MS = 15_000;
const SILENCE_MS = 3_000;

/** A web server that shuts down waits for its busy connections, and a page would use one again at once. */
export const LAST_ON_CONNECTION = { connection: 'close' } as const;

export interface AnswerRequest {
  readonly runs: Runs<ChatInput, ChatOutput>;
  readonly files: Files;
  readonly runId: string;
  /** The browser already has the answer up to this question. */
  readonly afterQuestion?: string | undefined;
  readonly signal: AbortSignal;
  /** Receives an error of the store, and returns the text for the user. */
  readonly onError: (error: unknown) => string;
}

/** The response ends with the run, or when it waits for an answer or sleeps long. A closed connection doesn't stop the run. */
export function answerResponse(request: AnswerRequest): Response {
  const cancelled = new AbortController();
  const signal = AbortSignal.any([request.signal, cancelled.signal]);
  const chunks = chunksFor({ ...request, signal });
  const stream = new ReadableStream<UIMessageChunk>({
    async pull(controller) {
      try {
        const next = await unlessAsleep(request, chunks.next());
        if (next && !next.done) return controller.enqueue(next.value);
      } catch (error) {
        if (!signal.aborted) controller.enqueue({ type: 'error', errorText: request.onError(error) });
      }
      if (!cancelled.signal.aborted) controller.close();
      cancelled.abort();
    },
    async cancel() {
      cancelled.abort();
      await chunks.return();
    },
  });
  return createUIMessageStreamResponse({ stream, headers: LAST_ON_CONNECTION, keepAliveMs: KEEP_ALIVE_MS });
}

export function chunkResponse(chunk: UIMessageChunk): Response {
  const stream = createUIMessageStream({ execute: ({ writer }) => writer.write(chunk) });
  return createUIMessageStreamResponse({ stream });
}

/** No event marks the beginning of a sleep. */
async function unlessAsleep<Next>(
  { runs, runId }: AnswerRequest,
  next: Promise<Next>,
): Promise<Next | undefined> {
  for (;;) {
    let timer: ReturnType<typeof setTimeout> | undefined;
    const silence = new Promise<undefined>(
      (resolve) => (timer = setTimeout(() => resolve(undefined), SILENCE_MS)),
    );
    const result = await Promise.race([next, silence]).finally(() => clearTimeout(timer));
    // The events continue after an outage of the server.
    if (result !== undefined || (await runs.get(runId).then(isAsleep, () => false))) return result;
  }
}

async function* chunksFor({
  runs,
  files,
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
      const chunk = event.data as UIMessageChunk;
      if (isKnown) continue;
      yield chunk.type === 'tool-output-available'
        ? { ...chunk, output: await files.expand(chunk.output) }
        : chunk;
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
