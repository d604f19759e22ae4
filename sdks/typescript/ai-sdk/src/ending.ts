// An answer can end after any chunk. No part of it may then look busy, and providers must accept it as history.
import { isToolUIPart, type UIMessage, type UIMessageChunk } from 'ai';
import { answerOf, compacted, isBoundary } from './chunks.js';

const ENDED = 'The answer has ended before this call returned.';
const NOT_CALLED = 'The answer has ended before this call was made.';
const NOT_APPROVED = 'The answer has ended without an approval.';

type Part = UIMessage['parts'][number];

/** Returns the chunks that end the unfinished parts of an answer. */
export function endingOf(chunks: readonly UIMessageChunk[]): UIMessageChunk[] {
  const open = new Map<string, UIMessageChunk[]>();
  const callsByApproval = new Map<string, string>();
  const hosted = new Set<string>();
  /** The provider runs these calls in the next step, and can report their results under other ids. */
  const approvedHosted: string[] = [];
  const fail = (toolCallId: string): unknown =>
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
      case 'tool-input-start': {
        const { toolCallId, toolName } = chunk;
        open.set(toolCallId, [
          { type: 'tool-input-error', toolCallId, toolName, input: {}, errorText: NOT_CALLED },
        ]);
        break;
      }
      case 'tool-input-available':
        if (chunk.providerExecuted) hosted.add(chunk.toolCallId);
        fail(chunk.toolCallId);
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
        if (!chunk.approved) open.set(toolCallId, [{ type: 'tool-output-denied', toolCallId }]);
        // Until it has run, an ending denies the call. Otherwise the next message would start it.
        else if (hosted.has(toolCallId)) approvedHosted.push(toolCallId);
        else fail(toolCallId);
        break;
      }
      case 'tool-input-error':
      case 'tool-output-available':
      case 'tool-output-error':
      case 'tool-output-denied':
        if ('preliminary' in chunk && chunk.preliminary) break;
        open.delete(chunk.toolCallId);
        if (hosted.has(chunk.toolCallId) && chunk.type !== 'tool-output-denied')
          for (const id of approvedHosted.splice(0)) open.delete(id);
        break;
      case 'finish':
        for (const id of approvedHosted.splice(0)) open.delete(id);
        break;
      default:
    }
  }
  return [...open.values()].flat();
}

/** Returns the final message of an answer, or `undefined` if it has no content. */
export async function endedAnswerOf(
  id: string,
  chunks: readonly UIMessageChunk[],
): Promise<UIMessage | undefined> {
  const answer = await answerOf(id, [...chunks, ...endingOf(chunks)]);
  if (!answer) return undefined;
  const parts = answer.parts.filter((part) => !isUnknownToProvider(part));
  const isCut = chunks.findLast(isBoundary)?.type === 'start-step';
  // Providers refuse reasoning that no item follows, and the ids of items that they have not completed.
  for (let at = parts.length - 1; at >= 0; at--) {
    const part = parts[at] as Part;
    if (part.type === 'step-start' || isToolUIPart(part) || (part.type === 'text' && !isCut)) break;
    if (part.type === 'reasoning' || part.type === 'text')
      parts[at] = { ...part, providerMetadata: undefined };
    if (part.type === 'text' && part.text.trim() === '') parts.splice(at, 1);
  }
  return { ...answer, parts };
}

/** A provider accepts only its own results for the tools that it runs. */
const isUnknownToProvider = (part: Part): boolean =>
  isToolUIPart(part) &&
  (part.errorText === NOT_CALLED || (part.errorText === ENDED && part.providerExecuted === true));

/**
 * Returns the chunks with which the retry of a failed answer begins: the steps in which the model has called tools.
 * `hasStartedTools`: the model's last response was complete, even if its step is not.
 */
export function stepsToKeep(chunks: readonly UIMessageChunk[], hasStartedTools: boolean): UIMessageChunk[] {
  const steps = compacted(chunks).flatMap((chunk): UIMessageChunk | [] => {
    if (chunk.type !== 'start' && chunk.type !== 'finish') return chunk;
    return chunk.messageMetadata ? { type: 'message-metadata', messageMetadata: chunk.messageMetadata } : [];
  });
  const at = Math.max(
    0,
    steps.findLastIndex(({ type }) => type === 'start-step'),
  );
  const last = steps.slice(at).filter((chunk) => !('providerExecuted' in chunk && chunk.providerExecuted));
  const has = (...types: UIMessageChunk['type'][]): boolean => last.some(({ type }) => types.includes(type));
  const isComplete = hasStartedTools || has('finish-step', 'tool-output-available');
  const hasCalls = has('tool-input-available', 'tool-input-error', 'tool-approval-request');
  const kept = isComplete && hasCalls ? steps : steps.slice(0, at);
  return kept.some(({ type }) => type === 'start-step') ? [...kept, { type: 'finish-step' }] : [];
}
