// A turn is a message of the user with its answer. One run produces it, and one chunk of the session log stores it.
import type { Run } from '@agentstate/client';
import type { UIMessage } from 'ai';

const SHORT_SLEEP_MS = 60_000;

/** The input of a chat's run. */
export interface ChatInput<Context = unknown> {
  /** The message of the user. */
  readonly message: UIMessage;
  /** Whether it replaces the stored message with its id, and removes all later ones. */
  readonly replaces?: boolean;
  /** The result of the route's option `context`. */
  readonly context?: Context;
  /** The route's option `ttlMinutes`. */
  readonly ttlMinutes?: number | undefined;
  /** The route's option `api`, for the URLs of generated files. */
  readonly api?: string;
  /** In the retry of a failed answer: the name of the stored steps from which it continues. */
  readonly keptSteps?: string | undefined;
  /** The same in each copy of a request that the transport repeats. */
  readonly requestId?: string | undefined;
}

/** The output of a chat's run. */
export interface ChatOutput {
  /** If the model has failed, the text for the user. */
  readonly error?: string | undefined;
}

/** One page of a user's chats, the one with the latest write first. */
export interface ChatList {
  readonly chats: readonly {
    readonly id: string;
    readonly title?: string | undefined;
    /** `idle` also during an answer. */
    readonly status: 'idle' | 'waiting' | 'failed';
    /** RFC 3339. */
    readonly updatedAt: string;
    /** The first 200 characters of the last message. */
    readonly preview?: string | undefined;
  }[];
  /** Selects the next page, if there is one. */
  readonly cursor?: string | undefined;
}

/** Marks the response to a message that waits for an earlier answer. */
export const QUEUED_HEADER = 'x-chat-queued';

/** The error of a route that can't reach AgentState. The answer itself can continue. */
export const UNAVAILABLE = 'The chat is unavailable. Try again.';

export type ChatRun = Run<ChatInput, ChatOutput>;
export type Turn = readonly [question: UIMessage, answer?: UIMessage];

/** Ids of runs are unique in a namespace. Without the chat's id, a browser could name the run of another chat. */
export const runIdOf = (chatId: string, name: string): string => `${chatId}/${name}`;

/** The id of a user's message can't contain `~`. */
export const answerIdOf = (runId: string): string => `answer~${runId.slice(runId.indexOf('/') + 1)}`;

/** Names a tool call within a chat. */
export const keyOf = (messageId: string | undefined, toolCallId: string): string =>
  `${messageId} ${toolCallId}`;

export const isFinished = ({ status }: ChatRun): boolean =>
  status === 'done' || status === 'stopped' || status === 'failed';

/** Whether a tool of the run sleeps for so long that a page should not keep its response open. */
export const isAsleep = ({ waitsFor }: ChatRun): boolean =>
  waitsFor.some(
    ({ type, until }) => type === 'sleep' && Date.parse(until ?? '') - Date.now() > SHORT_SLEEP_MS,
  );

/** Other clients, such as the command line, can send any input. */
export function isChatInput(input: unknown): input is ChatInput {
  const message = (input as Partial<ChatInput> | null)?.message;
  return message?.role === 'user' && typeof message.id === 'string' && Array.isArray(message.parts);
}

/** Returns the turns with that of a new run at their end. */
export function withQuestion(turns: readonly Turn[], { input, continues }: ChatRun): Turn[] {
  const { message } = input;
  const renamed = (place: number): string => `${message.id}.${place}`;
  const [last] = turns.at(-1) ?? [];
  // A successor takes over the turn of the failed run.
  if (continues && last && [message.id, renamed(turns.length - 1)].includes(last.id))
    return [...turns.slice(0, -1), [last]];
  const replaces = input.replaces && !continues;
  const at = turns.findIndex(([question]) => question.id === message.id);
  if (at < 0) return [...turns, [message]];
  // An operator can send the input of a failed run again. That must not remove any answer.
  const isUnanswered = at === turns.length - 1 && !turns[at]?.[1];
  if (replaces || isUnanswered) return [...turns.slice(0, at), [message]];
  return [...turns, [{ ...message, id: renamed(turns.length) }]];
}

/** Returns a taken message with an id that no earlier turn has. */
export const uniqueAfter = (turns: readonly Turn[], message: UIMessage): UIMessage =>
  turns.some(([{ id }]) => id === message.id) ? { ...message, id: `${message.id}.${turns.length}` } : message;

/** Orders the runs of a thread as they are served: a successor goes before the runs that were still queued at its retry. */
export function inServingOrder(sent: readonly ChatRun[]): ChatRun[] {
  const ordered: ChatRun[] = [];
  for (const run of sent) {
    if (!run.continues) {
      ordered.push(run);
      continue;
    }
    const failedAt = ordered.findIndex(({ id }) => id === run.continues);
    const wasQueued = (other: ChatRun, at: number): boolean =>
      at > failedAt && (!isFinished(other) || Date.parse(other.updatedAt) > Date.parse(run.createdAt));
    const place = ordered.findIndex(wasQueued);
    ordered.splice(place < 0 ? ordered.length : place, 0, run);
  }
  return ordered;
}

export const messagesOf = (turns: readonly Turn[]): UIMessage[] =>
  turns.flatMap(([question, answer]) => (answer ? [question, answer] : [question]));
