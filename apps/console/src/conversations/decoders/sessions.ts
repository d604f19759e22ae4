// The sessions of all frameworks that use the session log; see sdks/session-log/FORMAT.md.
import type { Client, Namespace, StoredObject } from '#client';
import { type SessionLog, SessionLogs } from '../../../../../sdks/typescript/client/src/session-log/index.js';
import type { Conversation, Decoder, Link, ListOptions, Summary } from '../decoder';
import { at, numberAt, parsed, textAt } from '../fields';
import type { DecodeItems, Transcript } from '../transcript';
import { FRAMEWORKS } from './frameworks';
import { findHeads, headSummary, lastMessageOf, listHeads, pageOf } from './heads';

const HEAD = 'session.head';
const CLAUDE_MAIN = /^([^/]+\/[^/]+\/)main\/head$/;
const UNTYPED_HEAD = /^(?:[^/]+|[^/]+\/[^/]+\/main)\/head$/;
const CHUNK_ID = /log\/([^/]+)\/chunk\/(\d+)$/;
const LIMIT_BYTES = 128_000_000;
const LIMIT_CHUNKS = 200_000;
const SUBAGENTS = 50;

const logsOf = (client: Client, ns: string): SessionLogs =>
  new SessionLogs(client, ns, { framework: 'console' });
const prefixOf = (headId: string): string => headId.slice(0, -'head'.length);

/** Heads without tags come from the first two adapters. */
const frameworkOf = ({ id, tags }: StoredObject): string =>
  tags['framework'] ?? (CLAUDE_MAIN.test(id) ? 'claude-agent-sdk' : 'openai-agents');

/** The items of a framework without a decoder are shown as trees. */
const decodeAny: DecodeItems = (items) => ({
  messages: items.map((value) => ({ role: 'system', parts: [{ kind: 'data', label: 'Item', value }] })),
});

async function decode(head: StoredObject, items: readonly unknown[]): Promise<Transcript> {
  return ((await FRAMEWORKS.get(frameworkOf(head))?.[1]())?.decode ?? decodeAny)(items, head.body);
}

const itemsOf = (text: string | undefined): unknown[] => [parsed(text) ?? text ?? []].flat();

function summaryOf(head: StoredObject): Summary {
  const name = parsed(textAt(head.body, 'name'));
  return {
    ...headSummary(head),
    key: head.id,
    id: typeof name === 'string' ? name : head.id.slice(0, -'/head'.length),
    framework: FRAMEWORKS.get(frameworkOf(head))?.[0] ?? frameworkOf(head),
    steps: numberAt(head.body, 'length'),
  };
}

export const sessions: Decoder = {
  async list(objects, options) {
    const page = await listHeads(objects, HEAD, options);
    return { ...page, items: page.items.map(summaryOf) };
  },
  async search(objects, words, options) {
    const found = await findHeads(objects, words, options, {
      byId: { type: HEAD, prefix: words },
      texts: { type: 'session.chunk', field: 'words' },
      headOf: ({ id }) => id.replace(CHUNK_ID, 'head'),
    });
    return found.flatMap(({ head, hit, message }) => {
      const [, generation, index] = CHUNK_ID.exec(hit?.id ?? '') ?? [];
      const isCurrent =
        at(head.body, 'generation') === generation && Number(index) < Number(at(head.body, 'length'));
      return head.type === HEAD && (!hit || isCurrent)
        ? { ...summaryOf(head), ...(message && { message }) }
        : [];
    });
  },
  open(client, ns, key) {
    const objects = client.namespace(ns);
    const session = CLAUDE_MAIN.exec(key)?.[1];
    let chunks: Chunks | undefined;
    let last: { version: string; conversation: Conversation } | undefined;
    return async ({ step }) => {
      const prefix = session && step ? `${session}${step}/` : prefixOf(key);
      const [main, head] = await objects.getMany([key, `${prefix}head`]);
      if (!main || textAt(main.body, 'generation') === undefined) return null;
      const version = `${prefix} ${main.commit_seq} ${head?.commit_seq}`;
      if (last?.version === version) return last.conversation;
      const related = session ? await subagentsOf(objects, session) : undefined;
      const summary = summaryOf(main);
      if (Number(at(head?.body, 'size')) > LIMIT_BYTES || Number(at(head?.body, 'length')) > LIMIT_CHUNKS)
        return {
          summary,
          related,
          messages: [],
          stored: null,
          notice: 'The session is too large for the console.',
        };
      chunks = await logsOf(client, ns).transact(prefix, (log) => readChunks(objects, log, chunks), {
        main: session && prefixOf(key),
      });
      const stored = chunks.items.flat();
      const transcript = await decode(main, stored);
      const status = main.type === HEAD ? summary.status : statusOf(transcript);
      last = { version, conversation: { ...transcript, summary: { ...summary, status }, stored, related } };
      return last.conversation;
    };
  },
  async delete(client, ns, key) {
    const session = CLAUDE_MAIN.exec(key)?.[1];
    const names = session ? await client.namespace(ns).prefixes({ prefix: session }).all() : [];
    // The main log is last, so that an interrupted deletion leaves the session in the list.
    for (const name of names.filter((one) => one.startsWith('sub-')))
      await logsOf(client, ns).delete(`${session}${name}/`);
    await logsOf(client, ns).delete(prefixOf(key));
    return session ?? prefixOf(key);
  },
};

/** The chunks of a log that were read at the commit position `seq`. */
interface Chunks {
  readonly folder: string;
  readonly seq: number;
  readonly items: readonly (readonly unknown[])[];
}

/** A log changes only at its end. If the last known chunk is unchanged, so are all before it. */
async function readChunks(objects: Namespace, log: SessionLog, known: Chunks | undefined): Promise<Chunks> {
  const folder = log.idOf('chunk/');
  let kept = known?.folder === folder ? known.items.slice(0, log.length) : [];
  const [lastKept] = kept.length > 0 ? await objects.getMany([`${folder}${kept.length - 1}`]) : [];
  if (!known || !lastKept || lastKept.commit_seq > known.seq) kept = [];
  return {
    folder,
    seq: log.head?.commit_seq ?? 0,
    items: [...kept, ...(await log.read(kept.length)).map(itemsOf)],
  };
}

async function subagentsOf(objects: Namespace, session: string): Promise<Link[] | undefined> {
  const query = { tags: { parent: session.slice(0, -1) }, fields: ['name'] };
  const links = (await objects.query(query, { limit: SUBAGENTS }).all()).map((head) => ({
    title: summaryOf(head).id,
    step: head.id.split('/')[2] ?? '',
  }));
  return links.length > 0 ? [{ title: 'Main', step: '' }, ...links] : undefined;
}

const statusOf = ({ questions = [], error }: Transcript): Summary['status'] =>
  error !== undefined ? 'failed' : questions.length > 0 ? 'waiting' : 'idle';

const UNTYPED_HEADS = {
  type: 'object',
  where: { '$.generation': { exists: true } },
  allow_scan: true,
} as const;

/** These heads have no summary, so the list decodes the last chunk. The sessions have no searchable text. */
export const untypedSessions: Decoder = {
  ...sessions,
  async list(objects, options) {
    const page = await pageOf(objects, { ...UNTYPED_HEADS, order: '-commit_seq' }, options);
    return { ...page, items: await derivedSummaries(objects, page.items, options) };
  },
  async search(objects, words, options) {
    const { items } = await pageOf(objects, { ...UNTYPED_HEADS, prefix: words }, options);
    return derivedSummaries(objects, items, options);
  },
};

async function derivedSummaries(
  objects: Namespace,
  found: readonly StoredObject[],
  { status }: ListOptions,
): Promise<Summary[]> {
  const heads = found.filter(({ id, body }) => UNTYPED_HEAD.test(id) && Number(at(body, 'length')) > 0);
  const ids = heads.map(
    ({ id, body }) =>
      `${prefixOf(id)}log/${textAt(body, 'generation')}/chunk/${Number(at(body, 'length')) - 1}`,
  );
  const chunks = ids.length > 0 ? await objects.getMany(ids) : [];
  const rows = heads.map(async (head, index): Promise<Summary> => {
    const transcript = await decode(head, itemsOf(textAt(chunks[index]?.body, 'text')));
    return { ...summaryOf(head), status: statusOf(transcript), message: lastMessageOf(transcript.messages) };
  });
  return (await Promise.all(rows)).filter((row) => row.status === (status ?? row.status));
}
