// The messages that the runs of a thread have taken, and which of them the conversation has; see FORMAT.md.
//
// The conversation itself can't show that, because a graph may trim or summarize it. So each checkpoint names the takers and
// the added messages, and each write that adds messages has a receipt. The server lists the messages of a taker.
import type { RunMessage } from '@agentstate/client';
import { BaseMessage, type BaseMessageLike, coerceMessageLikeToMessage } from '@langchain/core/messages';
import type { BaseChannel } from '@langchain/langgraph';
import type { CheckpointTuple } from '@langchain/langgraph-checkpoint';
import { isRecord } from '../json.js';
import { NO_TASK, RETURN } from '../private-names.js';
import { hasOpenCalls } from './boundaries.js';
import { identityOf } from './closing.js';
import type { Metadata } from './steps.js';
import { isEdit, type Thread } from './thread.js';

export const STEERING = 'agentstate_steering';

interface Taken {
  readonly input: unknown;
  readonly takerKey: string;
}

export class TakenMessages {
  /** The keys of runs, by their ids. */
  private takers: Record<string, string>;
  private readonly taken = new Map<string, Taken>();
  private added = new Set<string>();
  /** The messages that only a running subgraph has. They join the root graph with its result. */
  private readonly nested = new Set<string>();

  constructor(private readonly thread: Thread) {
    this.takers = { [thread.run.id]: thread.run.key };
  }

  get isEmpty(): boolean {
    return this.taken.size === 0;
  }

  /** The ids of the messages that the conversation lacks, oldest first. */
  get pending(): string[] {
    return [...this.taken.keys()].filter((id) => !this.added.has(id) && !this.nested.has(id));
  }

  /** Returns the metadata for a checkpoint. */
  record({ withNested }: { readonly withNested: boolean }): Pick<Metadata, typeof STEERING> {
    return {
      [STEERING]: { takers: this.takers, added: [...this.added, ...(withNested ? this.nested : [])] },
    };
  }

  /** Finds the messages of earlier attempts and runs. Returns whether the stored record names this run. */
  async recover({ trustsRecord }: { readonly trustsRecord: boolean }): Promise<boolean> {
    const { thread } = this;
    let found = await thread.read(thread.config);
    while (found && !recordOf(found) && isEdit(found.metadata)) found = await thread.read(found.parentConfig);
    const takers = found && recordOf(found)?.takers;
    if (!found || !takers) return false;
    this.takers = { ...takers, ...this.takers };
    this.added = new Set(trustsRecord ? addedIn(found) : []);
    for (const [takenBy, takerKey] of Object.entries(takers))
      for (const { id, input, topic } of await thread.saver.runs().list({ takenBy }))
        if (!topic) this.taken.set(id, { input, takerKey });
    return takers[thread.run.id] === thread.run.key;
  }

  recoverSubgraph(found: CheckpointTuple): void {
    for (const id of addedIn(found)) if (!this.added.has(id)) this.nested.add(id);
  }

  take(messages: readonly RunMessage[]): void {
    for (const { id, input } of messages)
      if (!this.taken.has(id)) this.taken.set(id, { input, takerKey: this.thread.run.key });
  }

  add(ids: readonly string[], { isNested }: { readonly isNested: boolean }): void {
    for (const id of ids) (isNested ? this.nested : this.added).add(id);
  }

  endSubgraphs({ haveFinished }: { readonly haveFinished: boolean }): void {
    if (haveFinished) this.add([...this.nested], { isNested: false });
    this.nested.clear();
  }

  /** Keeps the record from growing with the thread. */
  forgetEarlierRuns(): void {
    if (this.pending.length > 0) return;
    this.takers = { [this.thread.run.id]: this.thread.run.key };
    this.taken.clear();
    this.added.clear();
  }

  /** Returns the contents of the pending messages. A closed turn can have some from its subgraphs. */
  lackingIn(history: readonly unknown[], channel: BaseChannel | undefined): unknown[] {
    const keys = Object.values(this.takers);
    const known = new Set(
      history.map(identityOf).filter((id) => keys.some((key) => String(id).startsWith(key))),
    );
    return this.pending
      .flatMap((id) => this.contents(id, channel))
      .filter((one) => !known.has(identityOf(one)));
  }

  includes(message: unknown, channel: BaseChannel | undefined): boolean {
    const contents = [...this.taken.keys()].flatMap((id) => this.contents(id, channel));
    return contents.map(identityOf).includes(identityOf(message));
  }

  /** Returns a message in the form in which the graph's reducer stores an input. */
  private contents(id: string, channel: BaseChannel | undefined): unknown[] {
    const { input, takerKey } = this.taken.get(id) as Taken;
    const given = messagesOf(input);
    const trial = channel?.fromCheckpoint([]);
    trial?.update([[{ role: 'user', content: '' }]]);
    if (![trial?.get()].flat().some((one) => BaseMessage.isInstance(one))) return given;
    return given.map((one, index) => {
      const message = coerceMessageLikeToMessage(structuredClone(one) as BaseMessageLike);
      // A run's id can be used again after its retention, and the reducer would replace the older message.
      message.id ??= `${takerKey}/${id}/${index}`;
      message.lc_kwargs['id'] = message.id;
      return message;
    });
  }
}

function recordOf(found: CheckpointTuple): Metadata[typeof STEERING] {
  const metadata: Metadata | undefined = found.metadata;
  return metadata?.[STEERING];
}

function addedIn(found: CheckpointTuple): string[] {
  const receipts = (found.pendingWrites ?? []).filter(
    ([task, channel]) => task === NO_TASK && channel === RETURN,
  );
  return [...(recordOf(found)?.added ?? []), ...receipts.flatMap(([, , ids]) => ids as string[])];
}

/** A taken message can't be refused. So an input that is no chat message becomes the user's JSON text. */
function messagesOf(input: unknown): unknown[] {
  if (input === null || input === undefined) return [];
  const text = typeof input === 'string' ? input : undefined;
  const given = [isRecord(input) ? input['messages'] : text].flat();
  const messages = given.map((one) => (typeof one === 'string' ? { role: 'user', content: one } : one));
  return messages.every(isChat) ? messages : [{ role: 'user', content: JSON.stringify(input) }];
}

/** A tool call or a result would lack its counterpart. */
function isChat(given: unknown): boolean {
  try {
    const message = coerceMessageLikeToMessage(given as BaseMessageLike);
    return ['human', 'system', 'ai'].includes(message.type) && !hasOpenCalls([message]);
  } catch {
    return false;
  }
}
