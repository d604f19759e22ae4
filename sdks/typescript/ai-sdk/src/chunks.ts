// The output events of a run are the chunks of its answer, in the AI SDK's UI message stream protocol.
import type { OutputEvent } from '@agentstate/client';
import { readUIMessageStream, type UIMessage, type UIMessageChunk } from 'ai';

const ENDED = 'The answer has ended before this call returned.';
const NOT_APPROVED = 'The answer has ended without an approval.';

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
      for (const chunk of chunks) controller.enqueue(chunk);
      controller.close();
    },
  });
  let answer: UIMessage = { id, role: 'assistant', parts: [] };
  for await (const snapshot of readUIMessageStream({ message: answer, stream })) answer = snapshot;
  return answer.parts.some(({ type }) => type !== 'step-start') ? answer : undefined;
}

/**
 * Returns the chunks that end the unfinished parts of an answer. Models refuse a history with a call that has no result,
 * and a page would offer an approval that no run waits for.
 */
export function endingOf(chunks: readonly UIMessageChunk[]): UIMessageChunk[] {
  const open = new Map<string, UIMessageChunk[]>();
  const callsByApproval = new Map<string, string>();
  const failure = (toolCallId: string): unknown =>
    open.set(toolCallId, [{ type: 'tool-output-error', toolCallId, errorText: ENDED }]);
  for (const chunk of chunks) {
    switch (chunk.type) {
      case 'text-start':
      case 'reasoning-start': {
        const type = chunk.type === 'text-start' ? 'text-end' : 'reasoning-end';
        open.set(`${type} ${chunk.id}`, [{ type, id: chunk.id }]);
        break;
      }
      case 'text-end':
      case 'reasoning-end':
        open.delete(`${chunk.type} ${chunk.id}`);
        break;
      case 'tool-input-available':
        // A provider can return the result of its own tool in a later turn.
        if (!chunk.providerExecuted) failure(chunk.toolCallId);
        break;
      case 'tool-approval-request': {
        const { approvalId, toolCallId } = chunk;
        callsByApproval.set(approvalId, toolCallId);
        open.set(toolCallId, [
          { type: 'tool-approval-response', approvalId, approved: false, reason: NOT_APPROVED },
          { type: 'tool-output-denied', toolCallId },
        ]);
        break;
      }
      case 'tool-approval-response': {
        const toolCallId = callsByApproval.get(chunk.approvalId) as string;
        if (chunk.approved) failure(toolCallId);
        else open.set(toolCallId, [{ type: 'tool-output-denied', toolCallId }]);
        break;
      }
      case 'tool-output-available':
      case 'tool-output-error':
      case 'tool-output-denied':
        if (!('preliminary' in chunk && chunk.preliminary)) open.delete(chunk.toolCallId);
        break;
      default:
    }
  }
  return [...open.values()].flat();
}
