// Closes a turn that was stopped or has failed, so that the next one has a history that models accept.
import { randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import type { OutputEvent } from '@agentstate/client';
import { AIMessage, ToolMessage } from '@langchain/core/messages';
import type { BaseChannel } from '@langchain/langgraph';
import { isRecord } from '../json.js';
import { NO_TASK } from '../private-names.js';
import { Position, taskOf } from './position.js';
import { type State, type Thread, UnreadableState } from './thread.js';

const UNFINISHED_CALL =
  'The run ended before this tool call had a result. It may or may not have had an effect.';
const DECLINED_CALL = 'The user declined this tool call, and sent a new message instead.';

interface Closing {
  readonly said?: readonly OutputEvent[];
  readonly nextInput?: unknown;
  readonly isDeclined?: boolean;
}

/** Drops the unfinished tasks, and adds the messages of their subgraphs, tool results, and the text they said. */
export async function closeTurn(
  thread: Thread,
  open: State,
  { said = [], nextInput, isDeclined }: Closing,
): Promise<void> {
  const branches = open.tasks.length > 0 ? await messagesOfSubgraphs(thread, open) : [];
  const state = open.tasks.length > 0 ? await thread.update(thread.config, '__end__') : open;
  const history = messagesIn(state.values);
  const given = isRecord(nextInput) ? nextInput['messages'] : undefined;
  // A finished turn can end with a tool call whose result comes under another key.
  if (history.length === 0 || (open.tasks.length === 0 && given === undefined)) return;
  const messages = [...history];
  const reason = isDeclined ? DECLINED_CALL : UNFINISHED_CALL;
  // A sub-agent with a conversation of its own starts with another message.
  for (const branch of branches.filter((one) => identityOf(one[0]) === identityOf(history[0]))) {
    const known = new Set(messages.map(identityOf));
    const fresh = branch.filter((one) => !known.has(identityOf(one)));
    if (fresh.length > 0) messages.push(...missingResults(messages, fresh, reason), ...fresh);
  }
  messages.push(...missingResults(messages, [given].flat(), reason));
  const text = textOf(said);
  if (text) messages.push(new AIMessage({ content: text, id: randomUUID() }));
  const added = messages.slice(history.length);
  if (added.length === 0) return;
  const update = updateWith(thread.graph.channels['messages'], history, added);
  // Unlike `updateState`, this write calls no conditional edge.
  await thread.saver.putWrites(state.config, [['messages', update]], NO_TASK);
  await thread.update(thread.config, '__end__');
}

export function messagesIn(values: unknown): readonly unknown[] {
  return isRecord(values) && Array.isArray(values['messages']) ? values['messages'] : [];
}

async function messagesOfSubgraphs(thread: Thread, state: State): Promise<(readonly unknown[])[]> {
  const { subgraphs, finishedTasks } = await Position.at(thread, state);
  const open = [...subgraphs.keys()].filter((ns) => !finishedTasks.has(taskOf(ns)));
  const states = open.map((ns) => thread.state(thread.configOf(ns)).catch(UnreadableState.ignore));
  return (await Promise.all(states)).map((one) => messagesIn(one?.values));
}

export const identityOf = (message: unknown): unknown =>
  (isRecord(message) ? message['id'] : undefined) ?? JSON.stringify(message);

/** Returns a result for each tool call of the model's last message that has none there or in `following`. */
function missingResults(
  messages: readonly unknown[],
  following: readonly unknown[],
  reason: string,
): ToolMessage[] {
  // A run's input can have messages in LangChain's serialized form.
  const fields = following.filter(isRecord).map((one) => (isRecord(one['kwargs']) ? one['kwargs'] : one));
  const answered = new Set(fields.map((one) => one['tool_call_id']));
  for (const message of messages.toReversed()) {
    if (ToolMessage.isInstance(message)) {
      answered.add(message.tool_call_id);
      continue;
    }
    const ids = ((message as Partial<AIMessage> | null)?.tool_calls ?? []).map(({ id }) => id ?? '');
    const result = { content: reason, status: 'error' } as const;
    return ids
      .filter((id) => !answered.has(id))
      .map((id) => new ToolMessage({ ...result, tool_call_id: id, id: randomUUID() }));
  }
  return [];
}

/** Each task gets a paragraph, because the tokens of parallel tasks alternate. */
function textOf(said: readonly OutputEvent[]): string {
  const texts = new Map<unknown, string>();
  for (const { data, step } of said)
    if (typeof data === 'string') texts.set(step, (texts.get(step) ?? '') + data);
  return [...texts.values()].join('\n\n');
}

/** Returns the write that extends the list. Without a reducer, or with some reducers, a write replaces the list. */
export function updateWith(
  channel: BaseChannel | undefined,
  history: readonly unknown[],
  added: unknown[],
): unknown[] {
  const trial = channel?.fromCheckpoint([...history]);
  trial?.update([[...added]]);
  return isDeepStrictEqual(trial?.get(), added) ? [...history, ...added] : added;
}
