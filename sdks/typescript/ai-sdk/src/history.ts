// The stored history of a chat: a session log with one chunk for each turn; see sdks/session-log/FORMAT.md.
import {
  type Client,
  type Erasure,
  type ErasureOptions,
  type RunEvent,
  type Runs,
  validOutput,
} from '@agentstate/client';
import { type HeadBody, segment, type SessionLog, SessionLogs } from '@agentstate/client/session-log';
import type { UIMessage, UIMessageChunk } from 'ai';
import { answerOf, chunksOf, endingOf } from './chunks.js';
import {
  answerIdOf,
  type ChatInput,
  type ChatOutput,
  type ChatRun,
  isChatInput,
  isFinished,
  messagesOf,
  type Turn,
  withQuestion,
} from './turns.js';

/** Replaces the message of an error, which can contain keys and addresses. */
export const HIDDEN_ERROR = 'The answer has failed. Try again.';

/** A chat as a page shows it. */
export interface ChatState {
  /** The stored messages, then the queued ones. An answer that is not stored yet has no parts. */
  readonly messages: UIMessage[];
  /** `answering` while a run is queued or running, and `waiting` for an approval. */
  readonly status: 'idle' | 'answering' | 'waiting' | 'failed';
  /** If the last answer has failed, the text for the user. */
  readonly error?: string | undefined;
}

interface Head extends HeadBody, ChatOutput {
  /** The run of the last turn. */
  readonly run?: Pick<ChatRun, 'id' | 'createdAt'> & { readonly hasEnded: boolean };
}

interface Snapshot {
  readonly turns: readonly Turn[];
  readonly head: Head | undefined;
  /** The runs whose turns are not stored in their final form, in order. */
  readonly pending: readonly ChatRun[];
}

export class History {
  readonly runs: Runs<ChatInput, ChatOutput>;
  private readonly prefix: string;

  constructor(
    private readonly client: Client,
    private readonly namespace: string,
    private readonly chatId: string,
  ) {
    this.runs = client.runs(namespace);
    this.prefix = `chat/${segment(chatId)}/`;
  }

  /** A run can be stopped, or fail, without its handler. The next read then stores its turn. */
  async read(): Promise<Snapshot> {
    let runs = (await this.runs.list({ thread: this.chatId })).filter(({ input }) => isChatInput(input));
    for (;;) {
      const { turns, head } = await this.transact(undefined, contentOf);
      const later = runs.filter((run, at) => isPending(run, at, runs, head));
      // A run that is done has stored its turn, so the session was deleted or has expired since.
      const pending = later.slice(later.findLastIndex(({ status }) => status === 'done') + 1);
      const [first] = pending;
      if (!first || !isFinished(first)) return { turns, head, pending };
      const chunks = await this.outputOf(first);
      const wasDeleted = chunks.length > 0 && !isLast(first, head);
      const error = first.status === 'failed' ? HIDDEN_ERROR : undefined;
      if (wasDeleted) runs = runs.slice(runs.indexOf(first) + 1);
      else await this.store(first, chunks, { error }, (latest) => isSame(latest, head));
    }
  }

  async state(): Promise<ChatState> {
    const { turns: stored, head, pending } = await this.read();
    let turns = stored;
    for (const run of pending) {
      if (!isLast(run, head)) turns = withQuestion(turns, run.input);
      // An answer keeps its place in front of the queued messages.
      const empty: UIMessage = { id: answerIdOf(run.id), role: 'assistant', parts: [] };
      const [question, answer = empty] = turns.at(-1) as Turn;
      if (!isFinished(run)) turns = [...turns.slice(0, -1), [question, answer]];
    }
    const messages = messagesOf(turns);
    if (pending[0]) return { messages, status: pending[0].status === 'waiting' ? 'waiting' : 'answering' };
    return { messages, status: head?.error === undefined ? 'idle' : 'failed', error: head?.error };
  }

  /** Stores the turn of a run, or a later state of it, and returns all turns. */
  async store(
    run: ChatRun,
    chunks: readonly UIMessageChunk[],
    state: 'answering' | 'waiting' | ChatOutput,
    isExpected: (head: Head | undefined) => boolean = () => true,
  ): Promise<readonly Turn[]> {
    const hasEnded = typeof state === 'object';
    const error = hasEnded ? state.error : undefined;
    const answer = await answerOf(answerIdOf(run.id), hasEnded ? [...chunks, ...endingOf(chunks)] : chunks);
    return this.transact(run.input.ttlMinutes, async (log) => {
      const { turns: before, head } = await contentOf(log);
      if (!isExpected(head)) return before;
      const turns = isLast(run, head) ? before : withQuestion(before, run.input);
      const [question] = turns.at(-1) as Turn;
      const turn: Turn = answer ? [question, answer] : [question];
      await log.commit({
        name: this.chatId,
        keep: turns.length - 1,
        text: JSON.stringify(turn),
        messages: messagesOf([turn]).map(({ role, parts }) => ({ role, text: textIn(parts) })),
        status: state === 'waiting' ? 'waiting' : error === undefined ? 'idle' : 'failed',
        fields: { run: { id: run.id, createdAt: run.createdAt, hasEnded }, error },
      });
      return [...turns.slice(0, -1), turn];
    });
  }

  async unfinished(): Promise<ChatRun[]> {
    return (await this.runs.list({ thread: this.chatId })).filter((run) => !isFinished(run));
  }

  /** Stops all unfinished runs, and returns them. The last one is first, so that none of them starts. */
  async stop(): Promise<ChatRun[]> {
    const unfinished = await this.unfinished();
    for (const { id } of unfinished.toReversed()) await this.runs.stop(id);
    return unfinished;
  }

  async erase(options: ErasureOptions): Promise<[runs: Erasure, session: Erasure]> {
    const { wait, ...callOptions } = options;
    const objects = this.client.namespace(this.namespace);
    const filter = { prefix: 'runs/', tags: { thread: this.chatId } };
    await this.runs.terminate(this.chatId, callOptions);
    // The runs are deleted first, because a read would restore turns from them.
    while ((await objects.deleteMatching(filter)).more);
    const runs = await objects.erase(filter, callOptions);
    const logs = this.logs(undefined);
    await logs.delete(this.prefix);
    const session = await logs.erase(this.prefix, options);
    return [wait ? await objects.erasure(runs.id, options) : runs, session];
  }

  private async outputOf({ id }: ChatRun): Promise<UIMessageChunk[]> {
    const events: RunEvent[] = [];
    for await (const event of this.runs.events(id)) events.push(event);
    return chunksOf(validOutput(events));
  }

  private transact<Result>(
    ttlMinutes: number | undefined,
    work: (log: SessionLog) => Promise<Result>,
  ): Promise<Result> {
    return this.logs(ttlMinutes).transact(this.prefix, work, { load: true });
  }

  private logs(ttlMinutes: number | undefined): SessionLogs {
    return new SessionLogs(this.client, this.namespace, { framework: 'ai-sdk', ttlMinutes });
  }
}

/** Returns a chat, for example to render its page on the server. A chat that doesn't exist has no messages. */
export function readChat(client: Client, namespace: string, chatId: string): Promise<ChatState> {
  return new History(client, namespace, chatId).state();
}

/**
 * Stops a chat, and erases its runs, their events and its session from the files of every node. Returns the two erasures.
 */
export function eraseChat(
  client: Client,
  namespace: string,
  chatId: string,
  options: ErasureOptions = {},
): Promise<[runs: Erasure, session: Erasure]> {
  return new History(client, namespace, chatId).erase(options);
}

async function contentOf(log: SessionLog): Promise<Omit<Snapshot, 'pending'>> {
  return { turns: (await log.read()).map((text) => JSON.parse(text) as Turn), head: log.head?.body };
}

/** The id of a run can be used again after its expiry. */
const isLast = ({ id, createdAt }: ChatRun, head: Head | undefined): boolean =>
  head?.run?.id === id && head.run.createdAt === createdAt;

const isSame = (a: Head | undefined, b: Head | undefined): boolean =>
  a?.run?.id === b?.run?.id && a?.run?.hasEnded === b?.run?.hasEnded;

function isPending(run: ChatRun, at: number, runs: readonly ChatRun[], head: Head | undefined): boolean {
  if (!head?.run) return true;
  if (isLast(run, head)) return !head.run.hasEnded;
  const last = runs.findIndex((one) => isLast(one, head));
  // The run of the last turn may have expired, or be newer than the list.
  return last < 0 ? Date.parse(run.createdAt) > Date.parse(head.run.createdAt) : at > last;
}

const textIn = (parts: UIMessage['parts']): string =>
  parts.flatMap((part) => (part.type === 'text' ? part.text : [])).join('\n');
