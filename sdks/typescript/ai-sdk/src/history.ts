// The stored history of a chat: a session log with one chunk for each turn; see sdks/session-log/FORMAT.md.
import {
  type Client,
  type Erasure,
  type ErasureOptions,
  type Fence,
  type Filter,
  type RunEvent,
  type Runs,
  validOutput,
} from '@agentstate/client';
import {
  type HeadBody,
  labelSession,
  segment,
  type SessionLabels,
  type SessionLog,
  SessionLogs,
} from '@agentstate/client/session-log';
import type { UIMessage, UIMessageChunk } from 'ai';
import { answerOf, chunksOf } from './chunks.js';
import { endedAnswerOf, stepsToKeep } from './ending.js';
import { Files, packed } from './files.js';
import { unaskedCallsOf } from './questions.js';
import {
  answerIdOf,
  type ChatInput,
  type ChatOutput,
  type ChatRun,
  inServingOrder,
  isAsleep,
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
  /** `answering` while a run is queued or running, and `waiting` for an answer or during a long sleep. */
  readonly status: 'idle' | 'answering' | 'waiting' | 'failed';
  /** If the last answer has failed, the text for the user. */
  readonly error?: string | undefined;
}

/** The changes that a following page loads. */
export interface ChatUpdate extends ChatState {
  /** The number of unchanged messages that `messages` omits. */
  readonly kept: number;
  /** While an answer waits, the keys of its calls that need no response from the page. */
  readonly unasked?: readonly string[];
}

interface Head extends HeadBody, ChatOutput {
  /** The run of the last turn. */
  readonly run?: Pick<ChatRun, 'id' | 'createdAt'> & { readonly hasEnded: boolean };
  /** The offset of the last event that an unfinished answer includes. */
  readonly offset?: number;
  /** If the last answer has failed, the attachment with the chunks from which a retry continues. */
  readonly keptSteps?: string;
  /** The ids of the messages whose files the model no longer gets. */
  readonly withoutFiles?: readonly string[];
}

/** The end of a run. */
export interface Ending extends ChatOutput, Pick<Head, 'withoutFiles'> {
  readonly hasStartedTools?: boolean;
}

interface Earlier {
  readonly message: UIMessage;
  /** The id of the run whose answer has failed, was stopped or is unfinished, until that run expires. */
  readonly incompleteRun: string | undefined;
  readonly keptSteps: string | undefined;
  /** The id of the run that retries the answer. */
  readonly unfinishedRetry: string | undefined;
  /** The id of the run that an earlier copy of the request has started. */
  readonly runOfRequest: string | undefined;
}

type Label = string | undefined;

interface Snapshot {
  readonly turns: readonly Turn[];
  /** The commit position of each turn. */
  readonly versions: readonly number[];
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
    /** That of the handler's run, which then doesn't depend on the async context. */
    private readonly lease?: Fence,
  ) {
    this.runs = client.runs(namespace);
    this.prefix = prefixOf(chatId);
  }

  /** A run can be stopped, or fail, without its handler. The next read then stores its turn. */
  async read(): Promise<Snapshot> {
    let runs = (await this.allRuns()).filter(({ input }) => isChatInput(input));
    for (;;) {
      const { turns, versions, head } = await this.transact(undefined, contentOf);
      const later = runs.filter((run, at) => isPending(run, at, runs, head));
      // A run that is done has stored its turn, so the session was deleted or has expired since.
      const pending = later.slice(later.findLastIndex(({ status }) => status === 'done') + 1);
      const [first] = pending;
      if (!first || !isFinished(first)) return { turns, versions, head, pending };
      const chunks = await this.outputOf(first);
      const wasDeleted = chunks.length > 0 && !isLast(first, head);
      const error = first.status === 'failed' ? HIDDEN_ERROR : undefined;
      if (wasDeleted) runs = runs.slice(runs.indexOf(first) + 1);
      else await this.store(first, chunks, { error }, (latest) => isSame(latest, head));
    }
  }

  /** Omits the first messages, if they have not changed after the commit position `since`. */
  async state(since = 0): Promise<ChatUpdate> {
    const { turns: stored, versions, head, pending } = await this.read();
    let turns = stored;
    for (const run of pending) {
      if (!isLast(run, head)) turns = withQuestion(turns, run);
      // An answer keeps its place in front of the queued messages.
      const empty: UIMessage = { id: answerIdOf(run.id), role: 'assistant', parts: [] };
      const [question, answer = empty] = turns.at(-1) as Turn;
      if (!isFinished(run)) turns = [...turns.slice(0, -1), [question, answer]];
    }
    let same = 0;
    while (same < stored.length && turns[same] === stored[same] && (versions[same] as number) <= since)
      same++;
    const [files, kept] = [this.files(), messagesOf(turns.slice(0, same)).length];
    const messages: UIMessage[] = [];
    for (const message of messagesOf(turns.slice(same))) messages.push(await files.shown(message));
    if (pending[0])
      return {
        messages,
        kept,
        status: pending[0].status === 'waiting' || isAsleep(pending[0]) ? 'waiting' : 'answering',
        unasked: unaskedCallsOf(stored.at(-1)?.[1], pending[0].questions),
      };
    return { messages, kept, status: head?.error === undefined ? 'idle' : 'failed', error: head?.error };
  }

  /** `ttlMinutes` is that of the chat, and is needed to store a file. */
  files(ttlMinutes?: number): Files {
    return new Files((work) => this.transact(ttlMinutes, work));
  }

  /** Sets the labels that the chat lacks. Their functions can be slow, such as a model that writes a title. */
  async label(
    ttlMinutes: number | undefined,
    labels: Record<keyof SessionLabels, () => Label | Promise<Label>>,
  ): Promise<void> {
    const before = await this.transact(undefined, (log) => Promise.resolve(log.head?.body));
    const owner = before?.owner ? undefined : await labels.owner();
    const title = before?.title ? undefined : await labels.title();
    if (!owner && !title) return;
    await this.transact(ttlMinutes, (log) =>
      log.label({ owner: log.head?.body.owner ? undefined : owner, title }, this.chatId),
    );
  }

  /** Returns a stored or queued message of the user, with the state of its answer. */
  async find(messageId: string, requestId: string | undefined): Promise<Earlier | undefined> {
    const { turns, head, pending } = await this.read();
    const queued = pending.filter((run) => !isLast(run, head));
    const all = queued.reduce(withQuestion, turns);
    const message = all.find(([{ id }]) => id === messageId)?.[0];
    if (!message) return undefined;
    const runs = (await this.allRuns()).filter(
      ({ input }) => isChatInput(input) && input.message.id === messageId,
    );
    const run = runs.at(-1);
    const isRetrying = run && !isFinished(run) && (run.continues ?? run.retryOf ?? run.input.keptSteps);
    return {
      message,
      incompleteRun: run && (run.status !== 'done' || run.output?.error !== undefined) ? run.id : undefined,
      keptSteps: message === turns.at(-1)?.[0] ? head?.keptSteps : undefined,
      unfinishedRetry: isRetrying ? run.id : undefined,
      runOfRequest: requestId && runs.find(({ input }) => input.requestId === requestId)?.id,
    };
  }

  /** Stores the turn of a run, or a later state of it, and returns all turns. */
  async store(
    run: ChatRun & Pick<Head, 'offset'>,
    chunks: readonly UIMessageChunk[],
    state: 'answering' | 'waiting' | Ending,
    isExpected: (head: Head | undefined) => boolean = () => true,
  ): Promise<readonly Turn[]> {
    const hasEnded = typeof state === 'object';
    const { error, hasStartedTools = false, withoutFiles }: Ending = hasEnded ? state : {};
    const answer = await (hasEnded ? endedAnswerOf : answerOf)(answerIdOf(run.id), chunks);
    const steps = error === undefined ? [] : stepsToKeep(chunks, hasStartedTools);
    const keptSteps =
      steps.length > 0
        ? await this.files(run.input.ttlMinutes).put(JSON.stringify(steps))
        : run.input.keptSteps;
    return this.transact(run.input.ttlMinutes, async (log) => {
      const { turns: before, head } = await contentOf(log);
      if (!isExpected(head)) return before;
      const turns = isLast(run, head) ? before : withQuestion(before, run);
      const [question] = turns.at(-1) as Turn;
      const turn: Turn = answer ? [question, packed(answer)] : [question];
      await log.commit({
        name: this.chatId,
        keep: turns.length - 1,
        text: JSON.stringify(turn),
        messages: messagesOf([turn]).map(({ role, parts }) => ({ role, text: textIn(parts) })),
        status: state === 'waiting' ? 'waiting' : error === undefined ? 'idle' : 'failed',
        // One watch then reports the changes of the runs and the deletion of the chat.
        tags: { thread: this.chatId },
        fields: {
          run: { id: run.id, createdAt: run.createdAt, hasEnded },
          ...(!hasEnded && { offset: run.offset }),
          ...(error !== undefined && { error, keptSteps }),
          withoutFiles: withoutFiles ?? head?.withoutFiles,
        },
      });
      return [...turns.slice(0, -1), turn];
    });
  }

  /** Returns the offset of the last output of a run that waits. Workers of 0.3 store none, and emit none after a question. */
  async offsetOf(run: ChatRun): Promise<number> {
    const head = await this.transact<Head | undefined>(undefined, (log) => Promise.resolve(log.head?.body));
    return isLast(run, head) && !head?.run?.hasEnded ? (head?.offset ?? 0) : Infinity;
  }

  async unfinished(): Promise<ChatRun[]> {
    return (await this.allRuns()).filter((run) => !isFinished(run));
  }

  /** Stops all unfinished runs, and returns them. The last one is first, so that none of them starts. */
  async stop(): Promise<ChatRun[]> {
    const unfinished = await this.unfinished();
    for (const { id } of unfinished.toReversed()) await this.runs.stop(id);
    return unfinished;
  }

  async delete(options?: Pick<ErasureOptions, 'signal'>): Promise<void> {
    await this.runs.terminate(this.chatId, options);
    // The runs are deleted first, because a read would restore turns from them.
    while ((await this.client.namespace(this.namespace).deleteMatching(this.runsFilter)).more);
    await this.logs(undefined).delete(this.prefix);
  }

  async erase(options: ErasureOptions): Promise<[runs: Erasure, session: Erasure]> {
    const { wait, ...callOptions } = options;
    const objects = this.client.namespace(this.namespace);
    await this.delete(callOptions);
    const runs = await objects.erase(this.runsFilter, callOptions);
    const session = await this.logs(undefined).erase(this.prefix, options);
    return [wait ? await objects.erasure(runs.id, options) : runs, session];
  }

  private get runsFilter(): Filter {
    return { prefix: 'runs/', tags: { thread: this.chatId } };
  }

  private async allRuns(): Promise<ChatRun[]> {
    return inServingOrder(await this.runs.list({ thread: this.chatId }));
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
    return this.logs(ttlMinutes).transact(this.prefix, work);
  }

  private logs(ttlMinutes: number | undefined): SessionLogs {
    const logs = new SessionLogs(this.client, this.namespace, { framework: 'ai-sdk', ttlMinutes });
    return this.lease ? logs.fencedBy(this.lease) : logs;
  }
}

/** Returns a chat, for example to render its page on the server. A chat that doesn't exist has no messages. */
export async function readChat(client: Client, namespace: string, chatId: string): Promise<ChatState> {
  const { messages, status, error } = await new History(client, namespace, chatId).state();
  return { messages, status, error };
}

/** Changes the owner or the title of a stored chat. */
export function labelChat(
  client: Client,
  namespace: string,
  chatId: string,
  labels: SessionLabels,
): Promise<void> {
  return labelSession(client, namespace, prefixOf(chatId), labels);
}

/**
 * Stops a chat, and erases its runs, their events, its session and its files from the files of every node. Returns the two erasures.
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
  const chunks = await log.readVersions();
  const turns = chunks.map(({ text }) => JSON.parse(text) as Turn);
  return { turns, versions: chunks.map(({ commitSeq }) => commitSeq), head: log.head?.body };
}

const prefixOf = (chatId: string): string => `chat/${segment(chatId)}/`;

/** The id of a run can be used again after its expiry. */
export const isLast = ({ id, createdAt }: ChatRun, head: Head | undefined): boolean =>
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
