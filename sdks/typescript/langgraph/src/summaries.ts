// The readable fields of a thread: its summary for lists, and the text of its messages for searches.
import { type PendingWrite, TASKS } from '@langchain/langgraph-checkpoint';
import { digest, type Scope } from './ids.js';
import { isRecord, isWellFormed, wellFormed } from './json.js';
import { EDGE_PREFIX, JOIN_PREFIX, NO_TASK } from './private-names.js';

const PREVIEW_CHARACTERS = 200;
const TEXT_CHARACTERS = 32_768;
const NAME_CHARACTERS = 128;
const METADATA_CHARACTERS = 2_048;
// An object has at most 64 tags, whose names and values have at most 256 bytes.
const METADATA_NAMES = 60;
const TAG_BYTES = 256;
const REMEMBERED_CHECKPOINTS = 1_000;
const OWN_METADATA = /^(?:(?:source|step|thread_id|checkpoint_id|checkpoint_ns)$|langgraph_|ls_|__)/;
const ROLES = new Map([
  ['user', 'human'],
  ['assistant', 'ai'],
]);
const REMOVE_ALL = '__remove_all__';

/**
 * `waiting`: a node has called `interrupt`, or waits in `ask`. `failed`: a node has thrown an error. `unfinished`: nodes are
 * running, or their run was aborted or has died. `idle`: all other threads.
 */
export type ThreadStatus = 'idle' | 'unfinished' | 'waiting' | 'failed';
export type ThreadMetadata = Readonly<Record<string, string | number | boolean>>;

/** The role of a message, such as `human`, `ai` or `tool`, and the first 200 characters of its text. */
export interface MessagePreview {
  readonly role: string;
  readonly text: string;
}

/** Fields of a thread's summary. */
export interface News {
  readonly checkpoint_id?: string;
  readonly steps?: number;
  readonly size?: number;
  readonly opaque?: boolean;
  readonly message?: MessagePreview | null;
  readonly metadata?: ThreadMetadata;
  readonly unfinished?: string | null;
  readonly pause?: readonly [checkpointId: string, status: ThreadStatus];
}

/** The number of a checkpoint's messages, the digest of their texts, and the checkpoints since one had all in `text`. */
export type Said = readonly [count: number, digest: string, age: number];

/** Adds news to a summary. They can arrive in any order, so those of an earlier checkpoint are ignored. */
export function updated(summary: News, news: readonly News[]): News {
  let body = summary;
  for (const { pause, ...fields } of news) {
    if (pause && pause[0] >= (body.pause?.[0] ?? '')) body = { ...body, pause };
    if (fields.checkpoint_id === undefined || fields.checkpoint_id < (body.checkpoint_id ?? '')) continue;
    const readable = fields.opaque
      ? { message: null, metadata: {} }
      : { metadata: merged(body.metadata, fields.metadata) };
    body = { ...body, ...fields, ...readable };
  }
  return body;
}

export function statusOf({ pause, unfinished, checkpoint_id = '' }: News): ThreadStatus {
  if (pause && pause[1] !== 'idle' && pause[0] >= checkpoint_id) return pause[1];
  return unfinished === checkpoint_id ? 'unfinished' : 'idle';
}

/** Whether a channel of a checkpoint triggers a node. The saver lacks the graph, and relies on their names. */
export function hasNextNodes(values: Readonly<Record<string, unknown>>): boolean {
  return Object.entries(values).some(([name, value]) => {
    if (name === '__start__' || name.startsWith(EDGE_PREFIX)) return true;
    if (!Array.isArray(value)) return false;
    if (name === TASKS) return value.flat().length > 0;
    return (
      name.startsWith(JOIN_PREFIX) &&
      value.filter((one) => typeof one === 'string').length >= name.split('+').length
    );
  });
}

/** Returns a tag for each short string and each integer. Unlike fields of the body, tags are always indexed. */
export function metadataTags(metadata: ThreadMetadata = {}): Record<string, string> {
  const tags = Object.entries(metadata)
    .filter(([, value]) => typeof value === 'string' || Number.isInteger(value))
    .map(
      ([name, value]) =>
        [`metadata.${name}`, `${typeof value === 'string' ? value : BigInt(value)}`] as const,
    );
  return Object.fromEntries(tags.filter((tag) => tag.every((part) => Buffer.byteLength(part) <= TAG_BYTES)));
}

export function newsOfWrites(checkpointId: string, taskId: string, writes: readonly PendingWrite[]): News {
  const channels = writes.map(([channel]) => channel);
  if (channels.includes('__error__')) {
    const { name, message } = fieldsOf(writes[channels.indexOf('__error__')]?.[1]);
    const isAborted =
      name === 'AbortError' || name === 'RunInterrupted' || message === 'Abort' || message === 'Aborted';
    return isAborted ? {} : { pause: [checkpointId, 'failed'] };
  }
  if (channels.includes('__interrupt__')) return { pause: [checkpointId, 'waiting'] };
  return channels.includes('__resume__') && taskId === NO_TASK ? { pause: [checkpointId, 'idle'] } : {};
}

/** Returns the last message, and the user's metadata that JSON can hold. */
export function readableNews(messages: readonly unknown[] | undefined, metadata: object): News {
  return {
    metadata: Object.fromEntries(Object.entries(metadata).filter(isListed)),
    ...(messages && { message: messages.length > 0 ? preview(messages.at(-1)) : null }),
  };
}

export const textsOf = (messages: unknown): string[] => (Array.isArray(messages) ? messages.map(textOf) : []);

/** Returns the fields of a checkpoint for searches. `parent` is the `said` of its parent. */
export async function searchable(
  texts: readonly string[],
  parent: Said | undefined,
  parentTexts: () => Promise<readonly string[]>,
  keepLast: number = Infinity,
): Promise<{ said: Said; text?: string }> {
  const [count, parentDigest, age] = parent ?? [0, '', Infinity];
  const isWhole = age + 1 >= keepLast;
  let added = isWhole ? texts : texts.slice(count);
  if (!isWhole && digest(texts.slice(0, count).join('\0')) !== parentDigest) {
    const known = new Set(await parentTexts());
    added = texts.filter((text) => !known.has(text));
  }
  const text = joined(added);
  return { said: [texts.length, digest(texts.join('\0')), isWhole ? 0 : age + 1], ...(text && { text }) };
}

/** Returns the last texts that fit into a checkpoint. */
export function joined(texts: readonly string[]): string {
  const kept: string[] = [];
  for (let at = texts.length - 1, room = TEXT_CHARACTERS; at >= 0 && room > 0; at--) {
    const text = texts[at]?.slice(0, room);
    if (!text) continue;
    kept.push(text);
    room -= text.length + 1;
  }
  return wellFormed(kept.reverse().join('\n'));
}

/** Applies a snapshot and writes of a delta channel. The saver lacks its reducer, and assumes LangGraph's for messages. */
export function replayed(values: readonly unknown[]): unknown[] {
  const messages = new Map<unknown, unknown>();
  for (const value of values) {
    if (replacementIn(value) !== undefined) messages.clear();
    for (const message of messagesIn(value)) {
      const id = fieldsOf(message)['id'] ?? Symbol();
      if (preview(message).role !== 'remove') messages.set(id, message);
      else if (id === REMOVE_ALL) messages.clear();
      else messages.delete(id);
    }
  }
  return [...messages.values()];
}

/** Returns the content of a snapshot or of an `Overwrite`. */
const replacementIn = (value: unknown): unknown =>
  fieldsOf(value)['__overwrite__'] ?? fieldsOf(value)['value'];

const messagesIn = (value: unknown): unknown[] => [replacementIn(value) ?? value].flat();

/** The recent writes to `messages`. If that is a delta channel, the next checkpoint does not contain them. */
export class WrittenMessages {
  private readonly writes = new Map<string, Map<string, unknown[]>>();

  /** `task` orders the writes of a step. */
  add(
    { thread_id, checkpoint_id }: Scope & { readonly checkpoint_id: string },
    task: string,
    writes: readonly PendingWrite[],
  ): void {
    const messages = writes.flatMap(([channel, value]) => (channel === 'messages' ? messagesIn(value) : []));
    if (messages.length === 0) return;
    if (this.writes.size >= REMEMBERED_CHECKPOINTS) this.writes.clear();
    const key = `${checkpoint_id} ${thread_id}`;
    this.writes.set(key, (this.writes.get(key) ?? new Map<string, unknown[]>()).set(task, messages));
  }

  /** Returns the `value` of a new checkpoint if it is a list, and otherwise the messages that its step wrote. */
  after(threadId: string, parent: string | undefined, value: unknown): unknown[] | undefined {
    const key = `${parent} ${threadId}`;
    const tasks = [...(this.writes.get(key) ?? [])].sort(([a], [b]) => (a < b ? -1 : 1));
    this.writes.delete(key);
    if (Array.isArray(value)) return [...(value as unknown[])];
    // A snapshot of the channel can take the place of the writes.
    const written = tasks.length > 0 ? tasks.flatMap(([, ofTask]) => ofTask) : messagesIn(value);
    const messages = written
      .filter((one) => typeof one === 'string' || fieldsOf(one)['content'] !== undefined)
      .map((one) => ({ role: preview(one).role, content: textOf(one) }))
      .filter(({ role }) => role !== 'remove');
    return messages.length > 0 ? messages : undefined;
  }
}

function isListed([name, value]: [string, unknown]): boolean {
  const isScalar = typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value);
  return isScalar && !OWN_METADATA.test(name) && isWellFormed(`${name} ${String(value)}`);
}

/** Keeps the keys of earlier runs while there is room. */
function merged(old: ThreadMetadata | undefined, added: ThreadMetadata | undefined): ThreadMetadata {
  let room = METADATA_CHARACTERS;
  const kept = Object.entries({ ...added, ...old, ...added }).filter(([name, value]) => {
    const size = name.length + String(value).length;
    if (size > room) return false;
    room -= size;
    return true;
  });
  return Object.fromEntries(kept.slice(0, METADATA_NAMES));
}

function preview(message: unknown): MessagePreview {
  const { role, type } = fieldsOf(message);
  const name = role ?? type;
  const short = typeof name === 'string' ? wellFormed(name.slice(0, NAME_CHARACTERS)) : 'human';
  return { role: ROLES.get(short) ?? short, text: wellFormed(textOf(message).slice(0, PREVIEW_CHARACTERS)) };
}

function textOf(message: unknown): string {
  const content = typeof message === 'string' ? message : fieldsOf(message)['content'];
  const blocks: unknown[] = Array.isArray(content) ? content : [typeof content === 'string' && content];
  const texts = blocks.map((block) => (isRecord(block) ? block['text'] : block));
  return texts.filter((text) => typeof text === 'string').join('\n');
}

/** A message is an object, or a pair of role and content. */
function fieldsOf(message: unknown): Record<string, unknown> {
  if (!Array.isArray(message)) return isRecord(message) ? message : {};
  const [role, content] = message as unknown[];
  return { role, content };
}
