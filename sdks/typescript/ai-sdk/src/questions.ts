// A run waits for two kinds of answers from the page: approvals, and the results of tools that run in the browser.
import { segment } from '@agentstate/client/session-log';
import { getToolName, isToolUIPart, type ToolSet, type UIMessage, type UIMessageChunk } from 'ai';
import { keyOf } from './turns.js';

const DECLINED = 'The user has sent a new message instead of a response.';

export interface Question {
  readonly id: string;
  readonly data: object;
  /** Returns the chunk that applies an answer. */
  readonly chunkOf: (value: unknown) => UIMessageChunk;
  readonly isApproval: boolean;
  /** The chunk that ends the call if a message comes instead of an answer. */
  readonly declined: UIMessageChunk;
}

/** `joinedId` is the id of the answer, unless it is the first one of its run. */
export function questionsOf(
  answer: UIMessage | undefined,
  tools: ToolSet = {},
  joinedId?: string,
): Question[] {
  const calls = answer?.parts.filter(isToolUIPart) ?? [];
  const callIds = calls.map(({ toolCallId }) => toolCallId);
  return calls.flatMap((part, at): Question | [] => {
    const [tool, { input, toolCallId }] = [getToolName(part), part];
    if (part.state === 'approval-requested') {
      const { id, requestReason: reason } = part.approval;
      return {
        id,
        data: { tool, input, reason },
        chunkOf: (value) => approvalOf(id, value),
        isApproval: true,
        declined: approvalOf(id, DECLINED),
      };
    }
    if (part.state !== 'input-available' || part.providerExecuted || tools[tool]?.execute) return [];
    return {
      id: withinAnswer(resultIdOf(callIds, at), joinedId),
      data: { tool, input },
      chunkOf: (value) => resultOf(toolCallId, value),
      isApproval: false,
      declined: resultOf(toolCallId, { errorText: DECLINED }),
    };
  });
}

/**
 * If a run waits for calls of its answer, returns the keys of the other calls. Those can look open too: an operator has
 * answered them, or a retry repeats them afterwards.
 */
export function unaskedCallsOf(
  answer: UIMessage | undefined,
  open: readonly { readonly id: string }[],
  joinedId: string | undefined,
): string[] {
  const calls = answer?.parts.filter(isToolUIPart) ?? [];
  const callIds = calls.map(({ toolCallId }) => toolCallId);
  const asked = callIds.filter((_, at) =>
    open.some(
      ({ id }) => id === calls[at]?.approval?.id || id === withinAnswer(resultIdOf(callIds, at), joinedId),
    ),
  );
  return callIds.flatMap((id) => (asked.length === 0 || asked.includes(id) ? [] : keyOf(answer?.id, id)));
}

/** Names the question for the result of one of an answer's calls. Some providers use the same ids in each step. */
export function resultIdOf(callIds: readonly string[], at: number): string {
  const uses = callIds.slice(0, at + 1).filter((id) => id === callIds[at]).length;
  return `result/${segment(callIds[at] as string)}/${uses}`;
}

/** Keeps the questions of a run's later answers apart from those of its first one. */
export const withinAnswer = (resultId: string, joinedId: string | undefined): string =>
  joinedId === undefined ? resultId : `${resultId}/${segment(joinedId)}`;

/** Only `true` and `{approved: true}` approve. An operator's text is the reason of a denial. */
function approvalOf(approvalId: string, value: unknown): UIMessageChunk {
  const { approved = value, reason = value } = Object(value) as { approved?: unknown; reason?: unknown };
  return {
    type: 'tool-approval-response',
    approvalId,
    approved: approved === true,
    ...(typeof reason === 'string' && { reason }),
  };
}

function resultOf(toolCallId: string, value: unknown): UIMessageChunk {
  const { output = value, errorText } = Object(value) as { output?: unknown; errorText?: unknown };
  return typeof errorText === 'string'
    ? { type: 'tool-output-error', toolCallId, errorText }
    : { type: 'tool-output-available', toolCallId, output };
}
