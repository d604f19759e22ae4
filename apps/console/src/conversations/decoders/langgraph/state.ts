// The state of a graph at one checkpoint.
import { isRecord } from '../../../values/json';
import { at, listAt, textAt } from '../../fields';
import type { Question, Transcript } from '../../transcript';
import { isMessage, messageOf, withUpdates } from './messages';
import { isPlaceholder } from './serialized';
import { channelsOf, type Found, scopeOf, stepOf, type ThreadObjects, type Write } from './thread-objects';

export type Values = Readonly<Record<string, unknown>>;
const MESSAGES = 'messages';
export const INTERRUPT = '__interrupt__';
export const ERROR = '__error__';

/** LangGraph's own channels trigger nodes, and hold no state. */
export const isOfUser = (channel: string): boolean => !/^(__|branch:|join:|start:)/.test(channel);
export const keysOf = (value: unknown): string[] => (isRecord(value) ? Object.keys(value) : []);

export async function valuesOf(thread: ThreadObjects, found: Found): Promise<Values> {
  const values = new Map<string, unknown>();
  const { checkpoint, metadata } = await thread.openOrSkip(found);
  for (const channel of keysOf(at(metadata, 'counters_since_delta_snapshot')))
    if (at(checkpoint, 'channel_versions', channel) !== undefined)
      values.set(channel, '<stored as a series of updates>');
  for (const channel of channelsOf(found).filter(isOfUser))
    values.set(channel, await thread.value(found, channel));
  if (!channelsOf(found).includes(MESSAGES) && at(checkpoint, 'channel_versions', MESSAGES) !== undefined)
    values.set(MESSAGES, await replayedMessages(thread, found));
  return Object.fromEntries(values);
}

/** A delta channel stores its value only now and then. In between, it consists of the ancestors' writes. */
async function replayedMessages(thread: ThreadObjects, found: Found): Promise<unknown[]> {
  const steps: Write[][] = [];
  let snapshot: unknown;
  let parent = textAt(found.object.body, 'parent');
  for await (const earlier of thread.scan(scopeOf(found.object), stepOf(found.object).split('/')[1])) {
    if (parent === undefined) break;
    if (textAt(earlier.object.body, 'checkpoint_id') !== parent) continue;
    steps.push((await thread.writes(earlier)).filter(({ channel }) => channel === MESSAGES));
    snapshot = await thread.value(earlier, MESSAGES);
    parent = snapshot === undefined ? textAt(earlier.object.body, 'parent') : undefined;
  }
  return withUpdates(
    snapshot,
    steps.reverse().flatMap((writes) => writes.map(({ read }) => read())),
  );
}

/** The messages are in the channel `messages`, or else in the first one that has a list of them. */
export function chatOf(values: Values): Pick<Transcript, 'messages' | 'state'> {
  const channel =
    Array.isArray(values[MESSAGES]) || isPlaceholder(values[MESSAGES])
      ? MESSAGES
      : Object.keys(values).find((name) => isMessage(listAt(values, name)[0]));
  return {
    messages: channel === undefined ? [] : [values[channel]].flat().map(messageOf),
    state: Object.fromEntries(Object.entries(values).filter(([name]) => name !== channel)),
  };
}

/** Leaves out the writes of tasks that have finished since their interrupt or error. */
export function unfinished(writes: readonly Write[]): Write[] {
  const finished = new Set(
    writes.filter(({ channel }) => !/^__(interrupt|error|resume)/.test(channel)).map(({ task }) => task),
  );
  return writes.filter(({ task }) => !finished.has(task));
}

export interface Interrupt {
  readonly id: string | undefined;
  readonly value: unknown;
}

export function interruptsOf(writes: readonly Write[]): Interrupt[] {
  return writes
    .flatMap(({ channel, read }) => (channel === INTERRUPT ? read() : []))
    .map((one) => ({ id: textAt(one, 'id'), value: isRecord(one) ? one['value'] : one }));
}

/** LangChain's middleware for approvals puts several calls into one interrupt. */
export const actionsOf = (value: unknown): unknown[] => [
  ...listAt(value, 'action_requests'),
  ...listAt(value, 'actionRequests'),
];

export function questionsOf(interrupts: readonly Interrupt[]): Question[] {
  return interrupts
    .flatMap(({ value }) => (actionsOf(value).length > 0 ? actionsOf(value) : [value]))
    .map((value) => ({ value }));
}

export function errorOf(writes: readonly Write[]): string | undefined {
  const error = writes.find(({ channel }) => channel === ERROR)?.read();
  if (error === undefined || typeof error === 'string') return error;
  return [textAt(error, 'name') ?? 'Error', textAt(error, 'message')].filter(Boolean).join(': ');
}
