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
  LATEST,
  segment,
  type SessionLabels,
  type SessionLog,
  SessionLogs,
} from '@agentstate/client/session-log';
import type { UIMessage, UIMessageChunk } from 'ai';
import { answerOf, chunksOf } from './chunks.js';
import { endedAnswerOf, stepsToKeep } from './ending.js';
import { Files, packed } from './files.js';
import { type Joined, type Reply, repliesOf, takenBy } from './joined.js';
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
  uniqueAfter,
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
  /** The number of turns that follow that run's own one, and the id with which the last of their messages was sent. */
  readonly joined?: { readonly count: number; readonly runId: string };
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
  /** The messages that the run has taken. Its output can lack the last ones. */
  readonly taken?: readonly Joined[];
}

interface Earlier {
  readonly message: UIMessage;
  /** The id of the run whose answer has failed, was stopped or is unfinished, until that run expires. */
  readonly incompleteRun: string | undefined;
  /** The id with which the message was last sent. */
  readonly lastRun: string | undefined;
  readonly keptSteps: string | undefined;
  /** The id of the run that retries the answer. */
  readonly unfinishedRetry: string | undefined;
  /** The id of the run that an earlier copy of the request has started. */
  readonly runOfRequest: string | undefined;
}

interface Progress {
  readonly turns: readonly Turn[];
  /** The place of the reply that must be stored next. */
  readonly next?: number | undefined;
}

type Label = string | undefined;

interface Snapshot {
  readonly turns: readonly Turn[];
  /** The commit position of each turn. */
  readonly versions: readonly number[];
  readonly head: Head | undefined;
  /** The runs whose turns are not stored in their final form, in order. */
  readonly pending: readonly ChatRun[];
  /** The messages that the first of them has taken. */
  readonly taken: readonly Joined[];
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
    const listed = await this.allRuns();
    let runs = listed.filter((run) => isChatInput(run.input) && !run.takenBy);
    for (;;) {
      const { turns, versions, head } = await this.transact(undefined, contentOf);
      // The list is older than the turns, so a message in it may have been taken since.
      const isTaken = ({ status, input, continues }: ChatRun): boolean =>
        status === 'queued' && !input.replaces && !continues && hasJoined(turns, head, input.message);
      const later = runs.filter((run, at) => isPending(run, at, runs, head) && !isTaken(run));
      // A run that is done has stored its turn, so the session was deleted or has expired since.
      const pending = later.slice(later.findLastIndex(({ status }) => status === 'done') + 1);
      const [first] = pending;
      if (!first || !isFinished(first))
        return { turns, versions, head, pending, taken: first ? takenBy(first, listed) : [] };
      const chunks = await this.outputOf(first);
      const wasDeleted = chunks.length > 0 && !isLast(first, head);
      const error = first.status === 'failed' ? HIDDEN_ERROR : undefined;
      if (wasDeleted) runs = runs.slice(runs.indexOf(first) + 1);
      else
        await this.store(first, chunks, { error, taken: await this.takenBy(first) }, (latest) =>
          isSame(latest, head),
        );
    }
  }

  async takenBy(run: ChatRun): Promise<Joined[]> {
    return takenBy(run, await this.allRuns());
  }

  /** Waits until a run has stored this many turns after its own one, or is no longer at work. */
  async untilJoined(runId: string, count: number, signal: AbortSignal): Promise<void> {
    const objects = this.client.namespace(this.namespace);
    const isStored = async (): Promise<boolean> => {
      const {
        head,
        pending: [run],
      } = await this.read();
      return run?.id !== runId || run.status === 'waiting' || joinedCountOf(run, head) >= count;
    };
    const fromCommit = (await objects.timeline(LATEST)).newest.commit_seq + 1;
    if (await isStored()) return;
    const changes = objects.watch({ tags: { thread: this.chatId }, fromCommit, resync: 'continue', signal });
    while (!(await changes.next()).done && !(await isStored()));
    await changes.return();
  }

  /** Returns the message that the last stored answer of a run follows, unless that is its own input. */
  async lastJoined(run: ChatRun): Promise<string | undefined> {
    const head = await this.head();
    return joinedCountOf(run, head) > 0 ? head?.joined?.runId : undefined;
  }

  /** Whether a turn was stored after this commit position. */
  hasChangedSince(position: number): Promise<boolean> {
    return this.transact(undefined, (log) => Promise.resolve((log.head?.commit_seq ?? 0) > position));
  }

  head(): Promise<Head | undefined> {
    return this.transact<Head | undefined>(undefined, (log) => Promise.resolve(log.head?.body));
  }

  /** Omits the first messages, if they have not changed after the commit position `since`. */
  async state(since = 0): Promise<ChatUpdate> {
    const { turns: stored, versions, head, pending, taken } = await this.read();
    let turns = stored;
    for (const run of pending) {
      const lastJoined = joinedCountOf(run, head) > 0 ? head?.joined?.runId : undefined;
      if (!isLast(run, head) && !lastJoined) turns = withQuestion(turns, run);
      // An answer keeps its place in front of the queued messages.
      const empty: UIMessage = { id: answerIdOf(lastJoined ?? run.id), role: 'assistant', parts: [] };
      const [question, answer = empty] = turns.at(-1) as Turn;
      if (!isFinished(run)) turns = [...turns.slice(0, -1), [question, answer]];
      for (const { message } of run === pending[0] ? taken : [])
        if (!hasJoined(stored, head, message)) turns = [...turns, [uniqueAfter(turns, message)]];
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
        unasked: unaskedCallsOf(
          stored.at(-1)?.[1],
          pending[0].questions,
          head?.joined && answerIdOf(head.joined.runId),
        ),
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
    const { turns, head, pending, taken } = await this.read();
    const queued = pending.filter((run) => !isLast(run, head));
    const all = [
      ...queued.reduce(withQuestion, turns).map(([question]) => question),
      ...taken.map((one) => one.message),
    ];
    const message = all.find(({ id }) => id === messageId);
    if (!message) return undefined;
    const listed = await this.allRuns();
    const runs = listed.filter(({ input }) => isChatInput(input) && input.message.id === messageId);
    const run = runs.at(-1);
    const answering = run?.takenBy ? lastInChain(run.takenBy, listed) : run;
    const isRetrying = run && !isFinished(run) && (run.continues ?? run.retryOf ?? run.input.keptSteps);
    return {
      message,
      incompleteRun:
        answering && (answering.status !== 'done' || answering.output?.error !== undefined)
          ? answering.id
          : undefined,
      lastRun: run?.id,
      keptSteps: message === turns.at(-1)?.[0] ? head?.keptSteps : undefined,
      unfinishedRetry: isRetrying ? run.id : undefined,
      runOfRequest: requestId && runs.find(({ input }) => input.requestId === requestId)?.id,
    };
  }

  /**
   * Stores the turns of a run, or a later state of them, and returns all turns. A commit stores one turn and counts it in
   * the head, so the next call continues after an interruption.
   */
  async store(
    run: ChatRun & Pick<Head, 'offset'>,
    chunks: readonly UIMessageChunk[],
    state: 'answering' | 'waiting' | Ending,
    isExpected: (head: Head | undefined) => boolean = () => true,
  ): Promise<readonly Turn[]> {
    const hasEnded = typeof state === 'object';
    const { error, hasStartedTools = false, withoutFiles, taken }: Ending = hasEnded ? state : {};
    const replies = repliesOf(chunks, taken);
    const steps = error === undefined ? [] : stepsToKeep((replies.at(-1) as Reply).chunks, hasStartedTools);
    const inherited = replies.length === 1 ? run.input.keptSteps : undefined;
    const keptSteps =
      steps.length > 0 ? await this.files(run.input.ttlMinutes).put(JSON.stringify(steps)) : inherited;
    // The turns before the last mark can't change any more.
    const marks = repliesOf(chunks).length - 1;
    const storeNext = async (log: SessionLog, next: number | undefined): Promise<Progress> => {
      const { turns: before, head } = await contentOf(log);
      const isUnfinished = isLast(run, head) && !head?.run?.hasEnded;
      if (!(next === undefined ? isExpected(head) : isUnfinished)) return { turns: before };
      const stored = joinedCountOf(run, head);
      const at = next === undefined ? Math.min(marks, stored) : Math.min(next, stored + 1);
      const { to, chunks: own } = replies[at] as Reply;
      const upToOwn = before.slice(0, before.length - stored);
      const begun = isLast(run, head) || stored > 0 ? upToOwn : withQuestion(upToOwn, run);
      const kept = to ? before.slice(0, upToOwn.length - 1 + at) : begun.slice(0, -1);
      const question = to ? uniqueAfter(kept, to.message) : (begun.at(-1) as Turn)[0];
      const isFinal = at === replies.length - 1;
      const answer = await (hasEnded || !isFinal ? endedAnswerOf : answerOf)(
        answerIdOf(to?.runId ?? run.id),
        own,
      );
      const turn: Turn = answer ? [question, packed(answer)] : [question];
      const hasFailed = isFinal && error !== undefined;
      await log.commit({
        name: this.chatId,
        keep: kept.length,
        text: JSON.stringify(turn),
        messages: messagesOf([turn]).map(({ role, parts }) => ({ role, text: textIn(parts) })),
        status: isFinal && state === 'waiting' ? 'waiting' : hasFailed ? 'failed' : 'idle',
        // One watch then reports the changes of the runs and the deletion of the chat.
        tags: { thread: this.chatId },
        fields: {
          run: { id: run.id, createdAt: run.createdAt, hasEnded: hasEnded && isFinal },
          ...(to && { joined: { count: at, runId: to.runId } }),
          ...(!hasEnded && { offset: run.offset }),
          ...(hasFailed && { error, keptSteps }),
          withoutFiles: withoutFiles ?? head?.withoutFiles,
        },
      });
      return { turns: [...kept, turn], next: isFinal ? undefined : at + 1 };
    };
    let progress: Progress = { turns: [] };
    do {
      const { next } = progress;
      progress = await this.transact(run.input.ttlMinutes, (log) => storeNext(log, next));
    } while (progress.next !== undefined);
    return progress.turns;
  }

  /** Returns the offset of the last output of a run that waits. Workers of 0.3 store none, and emit none after a question. */
  async offsetOf(run: ChatRun): Promise<number> {
    const head = await this.head();
    return isLast(run, head) && !head?.run?.hasEnded ? (head?.offset ?? 0) : Infinity;
  }

  async unfinished(): Promise<ChatRun[]> {
    return (await this.allRuns()).filter((run) => !isFinished(run));
  }

  /** Stops all unfinished runs, and returns them. The last one is first, so that none of them starts. */
  async stop(isChosen: (run: ChatRun) => boolean = () => true): Promise<ChatRun[]> {
    const unfinished = (await this.unfinished()).filter(isChosen);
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

async function contentOf(log: SessionLog): Promise<Omit<Snapshot, 'pending' | 'taken'>> {
  const chunks = await log.readVersions();
  const turns = chunks.map(({ text }) => JSON.parse(text) as Turn);
  return { turns, versions: chunks.map(({ commitSeq }) => commitSeq), head: log.head?.body };
}

const prefixOf = (chatId: string): string => `chat/${segment(chatId)}/`;

/** The id of a run can be used again after its expiry. */
export const isLast = ({ id, createdAt }: ChatRun, head: Head | undefined): boolean =>
  head?.run?.id === id && head.run.createdAt === createdAt;

/** A successor takes over the turns of the failed run. */
function joinedCountOf(run: ChatRun, head: Head | undefined): number {
  const isOwn = isLast(run, head) || (Boolean(run.continues) && run.continues === head?.run?.id);
  return isOwn ? (head?.joined?.count ?? 0) : 0;
}

function hasJoined(turns: readonly Turn[], head: Head | undefined, { id }: UIMessage): boolean {
  const first = turns.length - (head?.joined?.count ?? 0);
  return turns.slice(first).some(([question], at) => [id, `${id}.${first + at}`].includes(question.id));
}

function lastInChain(id: string, runs: readonly ChatRun[]): ChatRun | undefined {
  const run = runs.find((one) => one.id === id);
  return (run?.successor ? lastInChain(run.successor, runs) : undefined) ?? run;
}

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
