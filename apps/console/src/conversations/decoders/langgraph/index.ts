// LangGraph's threads, of the savers for Python and TypeScript.
import type { Namespace, Query, StoredObject } from '#client';
import type { Conversation, Decoder, ListOptions, Selection, Summary } from '../../decoder';
import { at, listAt, numberAt, textAt } from '../../fields';
import { findHeads, headSummary, lastMessageOf, listHeads, pageOf } from '../heads';
import { codeFor } from './continuation';
import { deleteThread } from './deletion';
import { historyOf } from './history';
import { Unreadable } from './serialized';
import { chatOf, ERROR, errorOf, INTERRUPT, interruptsOf, questionsOf, unfinished, valuesOf } from './state';
import {
  CHECKPOINT,
  checkFormat,
  escaped,
  type Found,
  headId,
  prefixOf,
  scopeOf,
  THREAD,
  ThreadObjects,
  WRITES,
} from './thread-objects';

const FRAMEWORK = 'LangGraph';
/** The list decodes the last message of a thread without a head only up to this size. */
const PREVIEW_BYTES = 250_000;
const ROW_BYTES = 2_000_000;
const CHECKPOINTS_PER_ROW = 4;

const summaryOf = (head: StoredObject): Summary => ({
  ...headSummary(head),
  key: prefixOf(head),
  id: textAt(head.body, 'thread_id') ?? head.id,
  framework: FRAMEWORK,
});

const hasCheckpoint = (head: StoredObject | null | undefined): head is StoredObject =>
  head?.type === THREAD && at(head.body, 'checkpoint_id') !== undefined;

export const threads: Decoder = {
  async list(objects, options) {
    const page = await listHeads(objects, THREAD, options);
    return { ...page, items: page.items.filter(hasCheckpoint).map(summaryOf) };
  },
  async search(objects, words, options) {
    const found = await findHeads(objects, words, options, {
      byId: { type: THREAD, prefix: `thread/${escaped(words)}` },
      texts: { type: CHECKPOINT, field: 'text' },
      headOf: (hit) => headId(prefixOf(hit)),
    });
    return found.flatMap(({ head, message }) =>
      hasCheckpoint(head) ? { ...summaryOf(head), ...(message && { message }) } : [],
    );
  },
  open(client, ns, key) {
    const objects = client.namespace(ns);
    const thread = new ThreadObjects(objects, key);
    let last: { version: string; conversation: Conversation | null } | undefined;
    return async (selection) => {
      const [head] = await objects.getMany([headId(key)]);
      const newest = head ? undefined : await find(thread, selection.step?.split('/')[0] ?? '');
      const version = JSON.stringify([selection, head?.commit_seq, newest?.object.id, newest?.writes.length]);
      if (last?.version !== version) last = { version, conversation: await read(thread, head, selection) };
      return last.conversation;
    };
  },
  async delete(client, ns, key) {
    await deleteThread(client.namespace(ns), key);
    return key;
  },
};

/** These threads have no head, so the list finds them by their checkpoints. They have no searchable text. */
export const threadsOfVersion1: Decoder = {
  ...threads,
  async list(objects, options) {
    const channel = options.status === 'waiting' ? INTERRUPT : options.status === 'failed' && ERROR;
    const filter: Query = channel
      ? { type: WRITES, where: { '$.writes[0][0]': channel } }
      : { type: CHECKPOINT, where: { '$.format': 1, '$.checkpoint_ns': '' } };
    const query = { ...filter, order: '-commit_seq', fields: [], allow_scan: true } as const;
    const page = await pageOf(objects, query, {
      ...options,
      pageSize: options.pageSize * CHECKPOINTS_PER_ROW,
    });
    const isNewest = ({ object }: Found) => page.items.some(({ id }) => id.startsWith(object.id));
    return { ...page, items: await withoutHeads(objects, page.items.map(prefixOf), options, isNewest) };
  },
  async search(objects, words, options) {
    const start = `thread/${escaped(words)}`;
    const rests = await objects.prefixes({ prefix: start, limit: options.pageSize }).all();
    return withoutHeads(
      objects,
      rests.map((rest) => `${start}${rest}/`),
      options,
      () => true,
    );
  },
};

async function withoutHeads(
  objects: Namespace,
  prefixes: readonly string[],
  { status }: ListOptions,
  accepts: (newest: Found) => boolean,
): Promise<Summary[]> {
  const distinct = [...new Set(prefixes)];
  const heads = distinct.length > 0 ? await objects.getMany(distinct.map(headId)) : [];
  const rows = distinct.map(async (prefix, index) => {
    if (heads[index] && (heads[index].type !== THREAD || hasCheckpoint(heads[index]))) return [];
    const thread = new ThreadObjects(objects, prefix, ROW_BYTES);
    const newest = await find(thread, '');
    return newest && !newest.object.expires_at && accepts(newest) ? derivedSummary(thread, newest) : [];
  });
  return (await Promise.all(rows)).flat().filter((row) => row.status === (status ?? row.status));
}

async function derivedSummary(thread: ThreadObjects, newest: Found): Promise<Summary> {
  const { body } = newest.object;
  const { commit_seq: seq, ts } = [newest.object, ...newest.writes].reduce((a, b) =>
    a.commit_seq > b.commit_seq ? a : b,
  );
  const parts = listAt(body, 'values').flatMap((layout) => listAt(layout, 'parts'));
  const size = parts.reduce<number>((sum, part) => sum + (numberAt(part, 1) ?? 0), 0);
  const summary = {
    key: thread.prefix,
    id: textAt(body, 'thread_id') ?? '',
    framework: FRAMEWORK,
    seq,
    ts,
    size,
  };
  let status: Summary['status'] = 'idle';
  try {
    const channels = unfinished(await thread.writes(newest)).map(({ channel }) => channel);
    status = channels.includes(ERROR) ? 'failed' : channels.includes(INTERRUPT) ? 'waiting' : 'idle';
    const steps = Math.max(0, numberAt((await thread.open(newest)).metadata, 'step') ?? 0);
    const messages = size > PREVIEW_BYTES ? [] : chatOf(await valuesOf(thread, newest)).messages;
    return { ...summary, status, steps, message: lastMessageOf(messages) };
  } catch {
    // One unreadable thread must not hide the others. Opening it shows the reason.
    return { ...summary, status };
  }
}

async function find(thread: ThreadObjects, scope: string, checkpoint?: string): Promise<Found | undefined> {
  const { value } = await thread.scan(scope, checkpoint).next();
  return !checkpoint || value?.object.id.endsWith(`/${checkpoint}!`) ? value : undefined;
}

async function read(
  thread: ThreadObjects,
  head: StoredObject | null | undefined,
  selection: Selection,
): Promise<Conversation | null> {
  thread.restart();
  if (head && head.type !== THREAD) return null;
  if (head) checkFormat(head);
  const newest = await find(thread, '');
  // The objects of an expired thread outlive its head.
  if (!newest || (!head && newest.object.expires_at)) return null;
  const summary = hasCheckpoint(head) ? summaryOf(head) : await derivedSummary(thread, newest);
  try {
    const [scope = '', checkpoint] = selection.step?.split('/') ?? [];
    const shown = selection.step ? await find(thread, scope, checkpoint) : newest;
    if (!shown) throw new Unreadable('This step is no longer stored.');
    return await conversationAt(thread, shown, summary, selection.steps, !checkpoint);
  } catch (error) {
    if (!(error instanceof Unreadable)) throw error;
    return { summary, messages: [], stored: null, notice: error.message };
  }
}

async function conversationAt(
  thread: ThreadObjects,
  shown: Found,
  summary: Summary,
  steps: number,
  isPresent: boolean,
): Promise<Conversation> {
  const { body } = shown.object;
  const { metadata } = await thread.open(shown);
  const values = await valuesOf(thread, shown);
  const all = await thread.writes(shown);
  const writes = isPresent ? unfinished(all) : all;
  const interrupts = !isPresent || summary.status === 'waiting' ? interruptsOf(writes) : [];
  const questions = questionsOf(interrupts);
  const error = !isPresent || summary.status === 'failed' ? errorOf(writes) : undefined;
  const parentId = isPresent ? undefined : textAt(body, 'parent');
  const parent =
    parentId === undefined ? undefined : await find(thread, scopeOf(shown.object), escaped(parentId));
  const history = {
    ...(await historyOf(thread, shown, steps)),
    code: codeFor(body, metadata, isPresent ? interrupts : []),
    change: parent && ([await valuesOf(thread, parent), values] as const),
  };
  const [checkpoint_ns, checkpoint_id] = [at(body, 'checkpoint_ns'), at(body, 'checkpoint_id')];
  const stored = { checkpoint_ns, checkpoint_id, metadata, values, interrupts: questions, error };
  // The size in the head omits delta channels.
  const size = at(metadata, 'counters_since_delta_snapshot') ? undefined : summary.size;
  return { summary: { ...summary, size }, ...chatOf(values), questions, error, history, stored };
}
