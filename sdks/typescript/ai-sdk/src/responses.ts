// Passes the approvals and the results of a page to the run that waits for them.
import { AlreadyAnsweredError, NotFoundError, PayloadTooLargeError } from '@agentstate/client';
import { isDeepEqualData, isToolUIPart, type UIMessage } from 'ai';
import type { Files } from './files.js';
import type { History } from './history.js';
import { withinAnswer } from './questions.js';
import { Refusal, type Responses } from './request.js';
import { answerIdOf, type ChatRun, isFinished, messagesOf } from './turns.js';

/** All answers of a run must fit into one request, so a larger result is stored as a file. */
const RESULT_BYTES = 4_096;

/** The page has the answer of this run up to this question. */
export interface Continuation {
  readonly runId: string;
  readonly joined: string | undefined;
  readonly afterQuestion: string;
}

/** Returns `undefined` if the page has sent an answer that has ended, and that it shows completely. */
export async function submitResponses(
  history: History,
  files: Files,
  responses: Responses,
  signal: AbortSignal,
  allowResults: () => Promise<unknown>,
): Promise<Continuation | undefined> {
  const { runs } = history;
  const { chatId, answerId, approvals } = responses;
  const notAsked = new Refusal(409, 'The chat does not wait for this approval or result. Reload it.');
  const source = await sourceOf(history, await runs.list({ thread: chatId }), answerId);
  const { joined } = source;
  const results = responses.results.map((one) => ({
    ...one,
    id: withinAnswer(one.id, joined && answerIdOf(joined)),
  }));
  let { run } = source;
  const isOpen = ({ id }: { readonly id: string }): boolean =>
    run?.questions.some((one) => one.id === id) === true;
  const isAsked = (response: { readonly id: string }): boolean =>
    isOpen(response) || run?.answers.some(({ id }) => id === response.id) === true;
  // A browser sees a call shortly before the run waits.
  if (run?.status === 'running' && !(approvals.every(isAsked) && [...approvals, ...results].some(isAsked)))
    run = await runs.wait(run.id, { signal });
  const stored = messagesOf((await history.read()).turns).find(({ id }) => id === answerId);
  if ((!run || isFinished(run)) && stored && isShown(await files.shown(stored), responses)) return undefined;
  // A tool can ask questions too, which are not for the page.
  const approvalIds = stored?.parts.filter(isToolUIPart).map(({ approval }) => approval?.id) ?? [];
  const isValid = approvals.every((one) => approvalIds.includes(one.id) || (isAsked(one) && !isOpen(one)));
  // The message also has the results of the worker's tools, and in a retry the approvals of the failed answer.
  const asked = [...approvals, ...results].filter(isAsked);
  if (!run || !isValid || !asked[0]) throw notAsked;
  if (results.some(isOpen)) await allowResults();
  for (const { id, value } of asked.filter(isOpen)) {
    const small = 'output' in value ? { output: await files.shrink(value.output, RESULT_BYTES) } : value;
    await runs.answer(run.id, id, small).catch((error: unknown) => {
      if (error instanceof PayloadTooLargeError) throw new Refusal(413, 'The result is too large to store.');
      // The first answer counts, and the response shows it.
      if (!(error instanceof AlreadyAnsweredError)) throw error instanceof NotFoundError ? notAsked : error;
    });
  }
  return { runId: run.id, joined, afterQuestion: asked[0].id };
}

/** Returns the run that gives an answer, and the taken message that this answer follows. That message may have expired. */
async function sourceOf(
  history: History,
  runs: readonly ChatRun[],
  answerId: unknown,
): Promise<{ readonly run: ChatRun | undefined; readonly joined?: string }> {
  const sent = runs.find(({ id }) => answerIdOf(id) === answerId);
  if (sent && !sent.takenBy) return { run: sent };
  const head = await history.head();
  const isLastAnswer = head?.joined !== undefined && answerIdOf(head.joined.runId) === answerId;
  const taker = isLastAnswer ? head.run?.id : sent?.takenBy;
  return { run: runs.find(({ id }) => id === taker), joined: isLastAnswer ? head.joined?.runId : sent?.id };
}

/** With `lastAssistantMessageIsCompleteWithToolCalls`, a page also sends an answer that has ended with a tool. */
function isShown({ parts }: UIMessage, { approvals, results, steps }: Responses): boolean {
  const calls = parts.filter(isToolUIPart);
  const isStored = ({ toolCallId, value }: Responses['results'][number]): boolean => {
    const call = calls.findLast((one) => one.toolCallId === toolCallId);
    // The stored answer lacks a call whose input was incomplete.
    if (!('output' in value)) return call === undefined || call.errorText === value.errorText;
    return isDeepEqualData(call?.output, value.output);
  };
  const hasAllSteps = steps === parts.filter(({ type }) => type === 'step-start').length;
  return approvals.length === 0 && hasAllSteps && results.every(isStored);
}
