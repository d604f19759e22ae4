// Writes, reads and deletes the objects of the store's items; see FORMAT.md.
import { randomBytes } from 'node:crypto';
import {
  type BatchOperation,
  type Filter,
  type Namespace,
  parseJson,
  type StoredObject,
  stringifyJson,
} from '@agentstate/client';
import type { Item } from '@langchain/langgraph-checkpoint';
import { type Draft, type Fields, type Outline, PACKED_FORMAT } from './draft.js';
import { itemPrefix, type ItemName, partPrefix } from './ids.js';
import { hasCode, ignoreChanged, LATEST } from './responses.js';

export const ITEM = 'langgraph.item';
export const PACKED_TAGS: Readonly<Record<string, string>> = { format: String(PACKED_FORMAT) };
/** All of a body except its vector. */
export const FIELDS: readonly string[] =
  'format namespace key value outline upload parts objects created_at updated_at updated_seq ttl_seconds'.split(
    ' ',
  );

/** Fits into a request even at four bytes per character. */
const PART_CHARACTERS = 131_072;
const PARTS_PER_REFRESH = 4;

export type Stored = StoredObject<
  Partial<Fields> & {
    readonly format?: number;
    readonly outline?: string;
    readonly upload?: string;
    readonly parts?: number;
    readonly objects: number;
    readonly embedding?: number[] | string;
    readonly ttl_seconds?: number;
    readonly created_at?: string;
    readonly updated_at?: string;
    readonly updated_seq?: number;
  }
>;

export interface Loaded {
  readonly stored: Stored;
  readonly fields: Fields;
}

interface Upload {
  readonly prefix: string;
  readonly body: { readonly upload: string; readonly parts: number };
  /** Checks that the first part still exists. Parts are deleted in the order of their ids. */
  readonly check: BatchOperation;
}

type Expiry = { readonly ttl_seconds?: number };

export class Items {
  constructor(readonly objects: Namespace) {}

  async put(draft: Draft, vectors: readonly (number[] | string)[], minutes: number | null): Promise<void> {
    const expiry: Expiry = minutes === null ? {} : { ttl_seconds: Math.max(1, Math.ceil(minutes * 60)) };
    const startedMs = performance.now();
    const upload = draft.isPacked ? await this.upload(draft.fields, expiry) : undefined;
    const objects = Math.max(1, vectors.length);
    const puts = Array.from({ length: objects }, (_, at): BatchOperation => ({
      op: 'put',
      id: itemPrefix(draft.fields) + at,
      type: at === 0 ? ITEM : 'langgraph.vector',
      body: { objects, ...draft.body, ...upload?.body, ...(vectors[at] && { embedding: vectors[at] }) },
      ...(upload && { tags: PACKED_TAGS }),
      ...expiry,
    }));
    const stored = await this.objects
      .batch(upload ? [...puts, upload.check] : puts)
      .catch(async (error: unknown) => {
        if (!upload || !hasCode(error, 'precondition_failed')) throw error;
        const hasExpired = performance.now() - startedMs >= (expiry.ttl_seconds ?? Infinity) * 1_000;
        // Otherwise a write or deletion during the upload has removed the parts. It counts as the later one.
        await (hasExpired ? this.delete(draft.fields) : this.deleteMatching({ prefix: upload.prefix }));
      });
    if (stored && (upload || (stored.results[0] as Stored).created_seq !== stored.commit_seq))
      await this.deleteReplaced(draft.fields, stored.commit_seq, upload);
  }

  private async upload(fields: Fields, expiry: Expiry): Promise<Upload> {
    const text = stringifyJson(fields.value);
    const upload = randomBytes(8).toString('hex');
    const prefix = `${partPrefix(fields)}${upload}-`;
    const commits: number[] = [];
    try {
      for (let start = 0, end; start < text.length; start = end) {
        end = start + PART_CHARACTERS;
        if ((text.codePointAt(end - 1) ?? 0) > 0xffff) end--;
        const part = {
          id: prefix + commits.length,
          type: 'langgraph.part',
          body: { text: text.slice(start, end) },
        };
        commits.push((await this.objects.batch([{ op: 'put', ...part, ...expiry }])).commit_seq);
      }
    } catch (error) {
      if (commits.length > 0) await this.deleteMatching({ prefix }).catch(() => undefined);
      throw error;
    }
    const check = { op: 'check', id: `${prefix}0`, if_match: commits[0] ?? 0 } as const;
    return { prefix, check, body: { upload, parts: commits.length } };
  }

  /** The replaced item may have had parts, or more vectors. Reads already ignore them. */
  private async deleteReplaced(name: ItemName, position: number, upload: Upload | undefined): Promise<void> {
    const [prefix, parts] = [itemPrefix(name), partPrefix(name)];
    const found = [...(await this.list(prefix)), ...(parts.startsWith(prefix) ? [] : await this.list(parts))];
    const old = found.filter(
      ({ id, commit_seq }) => commit_seq < position && !(upload && id.startsWith(upload.prefix)),
    );
    for (const { id, commit_seq: ifMatch } of old)
      if (!id.startsWith(parts)) await this.objects.delete(id, { ifMatch }).catch(ignoreChanged);
    const unchanged = { op: 'check', id: `${prefix}0`, if_match: position } as const;
    await this.deleteParts(
      old.filter(({ id }) => id.startsWith(parts)),
      unchanged,
    );
  }

  async delete(name: ItemName): Promise<void> {
    const prefix = itemPrefix(name);
    await this.deleteMatching({ prefix, id: { lt: `${prefix}p` } });
    await this.deleteParts(await this.list(partPrefix(name)), {
      op: 'check',
      id: `${prefix}0`,
      if_none_match: '*',
    });
  }

  /** Stops when the item changes, because the parts may then be its own. Its writer removes the rest. */
  private async deleteParts(parts: readonly StoredObject[], unchanged: BatchOperation): Promise<void> {
    for (const { id } of parts) {
      try {
        await this.objects.batch([unchanged, { op: 'delete', id }]);
      } catch (error) {
        if (hasCode(error, 'precondition_failed')) return;
        ignoreChanged(error);
      }
    }
  }

  private async deleteMatching(filter: Filter): Promise<void> {
    while ((await this.objects.deleteMatching(filter)).more);
  }

  private list(prefix: string): Promise<StoredObject[]> {
    return this.objects.query({ prefix, fields: [] }, LATEST).all();
  }

  async get(ids: readonly string[]): Promise<readonly (Stored | null)[]> {
    return ids.length > 0 ? ((await this.objects.getMany(ids, LATEST)) as readonly (Stored | null)[]) : [];
  }

  /** Returns an item with its value, or its successor if it is replaced during the read. */
  async load(stored: Stored | null | undefined): Promise<Loaded | undefined> {
    if (!stored) return undefined;
    const { namespace, key, value } = outlineOf(stored);
    if (stored.body.upload === undefined) return { stored, fields: { namespace, key, value } };
    const parts = await this.objects.getMany(partIds(stored), LATEST);
    if (!parts.includes(null)) {
      const text = parts.map((part) => (part?.body as { text: string }).text).join('');
      return { stored, fields: { namespace, key, value: parseJson(text) as Fields['value'] } };
    }
    const [current] = await this.get([stored.id]);
    if (current?.body.upload !== stored.body.upload) return this.load(current);
    // Parts are older than their item, so they expire first.
    if (current.ttl_seconds !== undefined) return undefined;
    throw new Error(`a part of item ${stored.id} is missing; put or delete the item`);
  }

  /** Restarts the time to live, unless the item has changed. */
  async refresh(stored: Stored): Promise<void> {
    const [updated_at, updated_seq] = versionOf(stored);
    // A copied item starts with the rest of its time, and has the whole time to live in its body.
    const { ttl_seconds } = stored.body;
    const expiry: Expiry = ttl_seconds === undefined ? {} : { ttl_seconds };
    const patch = { op: 'patch', patch: { body: { updated_at, updated_seq }, ...expiry } } as const;
    const unchanged = { op: 'check', id: stored.id, if_match: stored.commit_seq } as const;
    const ids = Array.from({ length: stored.body.objects }, (_, at) => itemId(stored, at));
    try {
      for (const parts = partIds(stored); parts.length > 0;)
        await this.objects.batch([
          unchanged,
          ...parts.splice(0, PARTS_PER_REFRESH).map((id) => ({ id, ...patch })),
        ]);
      await this.objects.batch(ids.map((id) => ({ id, if_match: stored.commit_seq, ...patch })));
    } catch (error) {
      ignoreChanged(error);
    }
  }
}

export function outlineOf({ id, body }: Stored): Outline {
  if (body.format === undefined) return { omitted: [], ...(body as Fields) };
  if (body.format === PACKED_FORMAT) return parseJson(body.outline ?? '') as Outline;
  throw new Error(`item ${id} has format ${body.format}; upgrade @agentstate/langgraph`);
}

export const itemId = ({ id }: Stored, number = 0): string => id.slice(0, id.lastIndexOf(':') + 1) + number;

/** Returns the time and commit position of the last put. Restarting the time to live keeps them in the body. */
export const versionOf = ({ body, ts, commit_seq }: Stored): readonly [time: string, position: number] => [
  body.updated_at ?? ts,
  body.updated_seq ?? commit_seq,
];

export const itemOf = ({ stored, fields }: Loaded): Item => ({
  createdAt: new Date(stored.body.created_at ?? stored.created_at ?? stored.ts),
  updatedAt: new Date(versionOf(stored)[0]),
  ...fields,
});

function partIds(stored: Stored): string[] {
  const { upload, parts = 0 } = stored.body;
  const prefix = `${partPrefix(outlineOf(stored))}${upload}-`;
  return Array.from({ length: parts }, (_, at) => prefix + at);
}
