// The output events of a run are the chunks of its answer, in the AI SDK's UI message stream protocol.
import type { OutputEvent } from '@agentstate/client';
import { readUIMessageStream, type UIMessage, type UIMessageChunk } from 'ai';

export const chunksOf = (output: readonly OutputEvent[]): UIMessageChunk[] =>
  output.map(({ data }) => data as UIMessageChunk);

/** Whether a chunk begins or ends a step or a call of `streamText`. A takeover keeps the output up to the last of these. */
export const isBoundary = ({ type }: UIMessageChunk): boolean =>
  type === 'start' || type === 'start-step' || type === 'finish-step' || type === 'finish';

/** Returns the message that a browser builds from these chunks, or `undefined` if it has no content. */
export async function answerOf(
  id: string,
  chunks: readonly UIMessageChunk[],
): Promise<UIMessage | undefined> {
  const stream = new ReadableStream<UIMessageChunk>({
    start(controller) {
      for (const chunk of compacted(chunks)) controller.enqueue(chunk);
      controller.close();
    },
  });
  let answer: UIMessage = { id, role: 'assistant', parts: [] };
  for await (const snapshot of readUIMessageStream({ message: answer, stream })) answer = snapshot;
  return answer.parts.some(({ type }) => type !== 'step-start') ? answer : undefined;
}

/** Removes the chunks that only show progress. For each of them, the AI SDK copies the message or parses a tool's input. */
export function compacted(chunks: readonly UIMessageChunk[]): UIMessageChunk[] {
  const kept: UIMessageChunk[] = [];
  for (const chunk of chunks) {
    const last = kept.at(-1);
    if (chunk.type === 'tool-input-delta' || ('preliminary' in chunk && chunk.preliminary)) continue;
    if (isDelta(chunk) && last?.type === chunk.type && last.id === chunk.id)
      kept[kept.length - 1] = { ...last, ...chunk, delta: last.delta + chunk.delta };
    else kept.push(chunk);
  }
  return kept;
}

const isDelta = (chunk: UIMessageChunk): chunk is Extract<UIMessageChunk, { delta: string }> =>
  chunk.type === 'text-delta' || chunk.type === 'reasoning-delta';
