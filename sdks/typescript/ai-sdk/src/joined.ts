// The messages that a run has taken. Each begins a turn of its own, so the output of that run has several answers.
import { segment } from '@agentstate/client/session-log';
import type { UIMessage, UIMessageChunk } from 'ai';
import { type ChatRun, isChatInput } from './turns.js';

/** The type of the chunk between two answers of a run. No page gets it. */
const MARK = 'data-agentstate-message';

export interface Joined {
  /** The id with which the message was sent as a run. */
  readonly runId: string;
  readonly message: UIMessage;
}

/** A part of a run's output. The first one answers the run's own input. */
export interface Reply {
  readonly to?: Joined;
  readonly chunks: UIMessageChunk[];
}

/** A taken message can't be refused any more, so any other input than that of a route becomes a text. */
export function joinedOf({ id, input }: { readonly id: string; readonly input: unknown }): Joined {
  if (isChatInput(input)) return { runId: id, message: input.message };
  const text = typeof input === 'string' ? input : JSON.stringify(input ?? null);
  const messageId = segment(id).replace('~', '');
  return { runId: id, message: { id: messageId, role: 'user', parts: [{ type: 'text', text }] } };
}

export const markOf = (joined: Joined): UIMessageChunk => ({ type: MARK, data: joined, transient: true });

export const joinedIn = (chunk: UIMessageChunk | undefined): Joined | undefined =>
  chunk?.type === MARK ? (chunk.data as Joined) : undefined;

/** Splits the output of a run at its marks. The messages of `taken` that have no mark follow without an answer. */
export function repliesOf(chunks: readonly UIMessageChunk[], taken: readonly Joined[] = []): Reply[] {
  const replies: Reply[] = [{ chunks: [] }];
  for (const chunk of chunks) {
    const to = joinedIn(chunk);
    if (to) replies.push({ to, chunks: [] });
    else replies.at(-1)?.chunks.push(chunk);
  }
  for (const to of taken)
    if (!replies.some((reply) => reply.to?.runId === to.runId)) replies.push({ to, chunks: [] });
  return replies;
}

export const lastReplyOf = (chunks: readonly UIMessageChunk[]): Reply => repliesOf(chunks).at(-1) as Reply;

/** Returns the messages of a run and of the failed runs that it continues. Those with a topic are for its tools. */
export function takenBy(taker: ChatRun, runs: readonly ChatRun[]): Joined[] {
  const takers = new Set<string>([taker.id]);
  // The loop also finds the ids that it adds.
  for (const takerId of takers) {
    const continues = runs.find(({ id }) => id === takerId)?.continues;
    if (continues) takers.add(continues);
  }
  return runs.filter((run) => run.takenBy && takers.has(run.takenBy) && !run.topic).map(joinedOf);
}
