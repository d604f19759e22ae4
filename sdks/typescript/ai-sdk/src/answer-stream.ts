// Turns the events of a run into the response that `useChat` reads.
import type { OutputEvent, RunEvent } from '@agentstate/client';
import { createUIMessageStream, createUIMessageStreamResponse, type UIMessageChunk } from 'ai';
import { chunksOf, isBoundary } from './chunks.js';
import { endingOf } from './ending.js';
import { HIDDEN_ERROR, type History } from './history.js';
import { joinedIn } from './joined.js';
import { answerIdOf, type ChatOutput, isAsleep } from './turns.js';

/** Proxies close connections that are silent for a minute or less. */
const KEEP_ALIVE_MS = 15_000;
const SILENCE_MS = 3_000;

/** A web server that shuts down waits for its busy connections, and a page would use one again at once. */
export const LAST_ON_CONNECTION = { connection: 'close' } as const;

export interface AnswerRequest {
  readonly history: History;
  readonly runId: string;
  /** The id of a message that the run has taken. The response has the answer to it, instead of the run's first one. */
  readonly joined?: string | undefined;
  /** The browser already has the answer up to this question. */
  readonly afterQuestion?: string | undefined;
  readonly signal: AbortSignal;
  /** Receives an error of the store, and returns the text for the user. */
  readonly onError: (error: unknown) => string;
}

/**
 * The response ends with the run, at the next message that it takes, or when it waits for an answer or sleeps long. A
 * closed connection doesn't stop the run.
 */
export function answerResponse(request: AnswerRequest): Response {
  const cancelled = new AbortController();
  const signal = AbortSignal.any([request.signal, cancelled.signal]);
  let followed = request.runId;
  const chunks = chunksFor({ ...request, signal }, (taker) => (followed = taker));
  const stream = new ReadableStream<UIMessageChunk>({
    async pull(controller) {
      try {
        const next = await unlessAsleep(request.history, () => followed, chunks.next());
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
  { runs }: History,
  followed: () => string,
  next: Promise<Next>,
): Promise<Next | undefined> {
  for (;;) {
    let timer: ReturnType<typeof setTimeout> | undefined;
    const silence = new Promise<undefined>(
      (resolve) => (timer = setTimeout(() => resolve(undefined), SILENCE_MS)),
    );
    const result = await Promise.race([next, silence]).finally(() => clearTimeout(timer));
    // The events continue after an outage of the server.
    if (result !== undefined || (await runs.get(followed()).then(isAsleep, () => false))) return result;
  }
}

/** Ends when the run waits for an answer. After the question of a tool, the other tools of its step still have output. */
async function* eventsUntilWait(
  { history, runId, signal }: AnswerRequest,
  hasBegun: () => boolean,
): AsyncGenerator<RunEvent, void> {
  const { runs } = history;
  const events = runs.events(runId, { signal });
  const offsetAtWait = async (): Promise<number> => {
    const run = await runs.wait(runId, { signal });
    return run.status === 'waiting' ? history.offsetOf(run) : Infinity;
  };
  let waiting: Promise<number> | undefined;
  let lastOffset = Infinity;
  let next: ReturnType<typeof events.next> | undefined;
  for (let offset = 0; offset < lastOffset;) {
    next ??= events.next();
    const found = await Promise.race(waiting ? [waiting, next] : [next]);
    if (typeof found === 'number') {
      lastOffset = found;
      waiting = undefined;
      continue;
    }
    if (found.done) return;
    const event = found.value;
    next = undefined;
    offset = event.offset;
    yield event;
    if (event.type !== 'waiting' || waiting || lastOffset < Infinity || !hasBegun()) continue;
    if ((await runs.get(runId)).questions.some(({ id }) => id === event.data.id)) waiting = offsetAtWait();
  }
}

/**
 * Returns the chunks that void all but the first `kept` ones. A worker voids only output of the last step, but the protocol
 * can only reset a whole step. So the rest of that step is sent again.
 */
function withdrawalOf(sent: readonly UIMessageChunk[], kept: number): UIMessageChunk[] {
  const start = sent.findLastIndex(({ type }) => type === 'start-step') + 1;
  const rest = sent.slice(start, kept).filter((chunk) => !isBoundary(chunk) && !isTransient(chunk));
  return [{ type: 'reset-step' }, ...rest];
}

const isTransient = (chunk: UIMessageChunk): boolean => 'transient' in chunk && chunk.transient === true;

async function* chunksFor(
  request: AnswerRequest,
  onTaken: (taker: string) => void,
): AsyncGenerator<UIMessageChunk, void> {
  yield { type: 'start', messageId: answerIdOf(request.joined ?? request.runId) };
  const taker = yield* replyChunks(request);
  if (taker === undefined) return;
  onTaken(taker);
  yield* replyChunks({ ...request, runId: taker, joined: request.runId });
}

/** Returns the id of another run if that has taken this one as a message. */
async function* replyChunks(request: AnswerRequest): AsyncGenerator<UIMessageChunk, string | undefined> {
  const { history, runId, afterQuestion, signal } = request;
  const files = history.files();
  const shown = async (chunk: UIMessageChunk): Promise<UIMessageChunk> =>
    chunk.type === 'tool-output-available' ? { ...chunk, output: await files.expand(chunk.output) } : chunk;
  let output: OutputEvent[] = [];
  let isKnown = afterQuestion !== undefined;
  let hasBegun = request.joined === undefined;
  const marked = new Set<string>();
  for await (const event of eventsUntilWait(request, () => hasBegun)) {
    if (event.type === 'output') {
      const joined = joinedIn(event.data as UIMessageChunk);
      if (joined) marked.add(joined.runId);
      if (joined && hasBegun && joined.runId !== request.joined) {
        // A page that loads the chat next must find the new turn.
        await history.untilJoined(runId, marked.size, signal);
        yield* endingOf(chunksOf(output));
        // This reason keeps the page from sending an answer that ends with the result of a tool.
        yield { type: 'finish', finishReason: 'interrupted' };
        break;
      }
      hasBegun ||= joined?.runId === request.joined;
      if (joined || !hasBegun) continue;
      output.push(event);
      if (!isKnown) yield await shown(event.data as UIMessageChunk);
    } else if (event.type === 'restart') {
      const sent = chunksOf(output);
      output = output.filter(({ offset }) => offset <= event.data.offset);
      if (isKnown || output.length === sent.length) continue;
      for (const chunk of withdrawalOf(sent, output.length)) yield await shown(chunk);
    } else if (event.type === 'waiting') {
      if (event.data.id === afterQuestion) isKnown = false;
    } else {
      const { status, output: result } = event.data;
      if (event.data.taken_by) return event.data.taken_by;
      yield* endingOf(chunksOf(output));
      const error = status === 'failed' ? HIDDEN_ERROR : (result as ChatOutput | null)?.error;
      if (error !== undefined) yield { type: 'error', errorText: error };
      else if (status === 'stopped') yield { type: 'abort' };
    }
  }
  return undefined;
}
