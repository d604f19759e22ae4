// Reads and writes the items of each kind of store, with their dates, expiry and vectors.
import { type BaseStore, type IndexConfig, InMemoryStore, type Item } from '@langchain/langgraph-checkpoint';
import type { Pool } from './copy-report.js';
import { draftOf } from './draft.js';
import { itemPrefix, type ItemName } from './ids.js';
import { ITEM, itemId, itemOf, type Stored } from './items.js';
import { asJson } from './json.js';
import { LATEST } from './responses.js';
import { AgentStateStore } from './store.js';
import { textsToEmbed } from './texts.js';
import { decodeVector } from './vector-index.js';

const PAGE_ITEMS = 32;

export interface Entry {
  readonly item: Item;
  /** `undefined` lets the target compute them. */
  readonly vectors?: readonly number[][] | undefined;
  readonly expiresAt?: Date | undefined;
  /** The time to live that a read restarts. */
  readonly ttlSeconds?: number | undefined;
}

export interface Entries {
  readonly index?: IndexConfig | undefined;
  readonly canExpire: boolean;
  read(): AsyncIterable<Entry>;
  /** Doesn't restart the time to live. */
  get(name: ItemName): Promise<Item | null | undefined>;
  write(entry: Entry): Promise<void>;
}

export function entriesOf(store: BaseStore): Entries {
  if (store instanceof AgentStateStore) return agentState(store);
  if ('core' in store && 'vectorOps' in store) return postgres(store as unknown as Postgres);
  return store instanceof InMemoryStore ? memory(store) : anyStore(store);
}

/** In a store with an index, an item without vectors was put with `index: false`. */
const orUndefined = (vectors: number[][], index: IndexConfig | undefined): number[][] | undefined =>
  vectors.length > 0 || index ? vectors : undefined;

async function put(store: BaseStore, { namespace, key, value }: Item, embeds: boolean): Promise<void> {
  await store.batch([{ namespace, key, value, ...(!embeds && { index: false as const }) }]);
}

/** Names vectors as the store does, so that a later put replaces them. */
function named({ item, vectors = [] }: Entry, index: IndexConfig): [string, number[]][] {
  const names = (index.fields ?? ['$']).flatMap((path) =>
    textsToEmbed(item.value, [path]).map((_, at, all) => (all.length > 1 ? `${path}.${at}` : path)),
  );
  return vectors.map((vector, at) => [names[at] ?? `copied.${at}`, vector]);
}

/** The public methods can't read expiry or vectors, and can't set dates or vectors. */
function anyStore(store: BaseStore): Entries {
  return {
    canExpire: false,
    async *read() {
      for (let offset = 0; ;) {
        const page = await store.search([], { limit: PAGE_ITEMS, offset });
        if (page.length === 0) return;
        yield* page.map((item) => ({ item }));
        offset += page.length;
      }
    },
    get: ({ namespace, key }) => store.get([...namespace], key),
    write: ({ item, vectors }) => put(store, item, vectors?.length !== 0),
  };
}

function memory(store: InMemoryStore): Entries {
  const { data, vectors } = store as unknown as {
    data: Map<string, Map<string, Item>>;
    vectors: Map<string, Map<string, Map<string, number[]>>>;
  };
  const index = store.indexConfig;
  return {
    ...anyStore(store),
    index,
    async *read() {
      for (const [path, items] of data)
        for (const item of items.values()) {
          const stored = [...(vectors.get(path)?.get(item.key)?.values() ?? [])];
          yield await Promise.resolve({ item, vectors: orUndefined(stored, index) });
        }
    },
    async write(entry) {
      const { namespace, key, createdAt, updatedAt } = entry.item;
      const path = namespace.join(':');
      await put(store, entry.item, !entry.vectors);
      Object.assign(data.get(path)?.get(key) ?? {}, { createdAt, updatedAt });
      if (!index || !entry.vectors) return;
      const byKey = vectors.get(path) ?? new Map<string, Map<string, number[]>>();
      vectors.set(path, byKey.set(key, new Map(named(entry, index))));
    },
  };
}

interface Postgres extends BaseStore {
  readonly core: { readonly pool: Pool; readonly schema: string; readonly indexConfig?: IndexConfig };
  readonly vectorOps: {
    indexItemVectors(pool: Pool, path: string, key: string, value: object): Promise<void>;
  };
}

type Row = Omit<Item, 'namespace'> & { path: string; expiresAt: Date | null };

function postgres(store: Postgres): Entries {
  const {
    vectorOps,
    core: { pool, schema, indexConfig: index },
  } = store;
  const [items, vectors] = [`"${schema}".store`, `"${schema}".store_vectors`];
  const select = `SELECT namespace_path AS path, key, value, created_at AS "createdAt", updated_at AS "updatedAt",
    expires_at AS "expiresAt" FROM ${items}`;
  const byName = 'namespace_path = $1 AND key = $2';
  const fromRow = ({ path, key, value, createdAt, updatedAt }: Row): Item => {
    return { namespace: path.split(':'), key, value, createdAt, updatedAt };
  };
  return {
    index,
    canExpire: true,
    async *read() {
      const tables = await pool.query('SELECT 1 WHERE to_regclass($1) IS NOT NULL', [vectors]);
      const page = `${select} WHERE (namespace_path, key) > ($1, $2) ORDER BY 1, 2 LIMIT ${PAGE_ITEMS}`;
      const texts = `SELECT embedding::text AS text FROM ${vectors} WHERE ${byName} ORDER BY field_path`;
      for (let after = ['', '']; ;) {
        const { rows } = await pool.query<Row>(page, after);
        if (rows.length === 0) return;
        for (const row of rows) {
          after = [row.path, row.key];
          const found = tables.rows.length > 0 ? (await pool.query<{ text: string }>(texts, after)).rows : [];
          const parsed = found.map(({ text }) => JSON.parse(text) as number[]);
          yield {
            item: fromRow(row),
            vectors: orUndefined(parsed, index),
            expiresAt: row.expiresAt ?? undefined,
          };
        }
      }
    },
    async get({ namespace, key }) {
      const [row] = (await pool.query<Row>(`${select} WHERE ${byName}`, [namespace.join(':'), key])).rows;
      return row && fromRow(row);
    },
    async write(entry) {
      const { item, expiresAt = null } = entry;
      const name: [string, string] = [item.namespace.join(':'), item.key];
      // The store checks the namespace. The row is then replaced, because a trigger overwrites the date of an update.
      await put(store, item, false);
      await pool.query(`DELETE FROM ${items} WHERE ${byName}`, name);
      await pool.query(
        `INSERT INTO ${items} (namespace_path, key, value, created_at, updated_at, expires_at)
          VALUES ($1, $2, $3, $4, $5, $6)`,
        [...name, JSON.stringify(item.value), item.createdAt, item.updatedAt, expiresAt],
      );
      if (!index) return;
      if (!entry.vectors) return vectorOps.indexItemVectors(pool, ...name, item.value);
      const insert = `INSERT INTO ${vectors} (namespace_path, key, field_path, text_content, embedding)
        VALUES ($1, $2, $3, '', $4)`;
      for (const [field, vector] of named(entry, index))
        await pool.query(insert, [...name, field, JSON.stringify(vector)]);
    },
  };
}

function agentState(store: AgentStateStore): Entries {
  const [items, { index }] = [store['items'], store['options']];
  return {
    index,
    canExpire: true,
    async *read() {
      for (let gt = 'item/'; ;) {
        const query = { prefix: 'item/', type: ITEM, id: { gt } };
        const page = await items.objects.query(query, { limit: PAGE_ITEMS, ...LATEST }).all();
        if (page.length === 0) return;
        for (const found of page) {
          gt = found.id;
          const loaded = await items.load(found as Stored);
          if (!loaded) continue;
          const { stored } = loaded;
          const ids = Array.from({ length: stored.body.objects - 1 }, (_, at) => itemId(stored, at + 1));
          const all = [stored, ...(await items.get(ids))];
          yield {
            item: itemOf(loaded),
            vectors: orUndefined(
              all.flatMap((one) => (one?.body.embedding ? [decodeVector(one.body.embedding)] : [])),
              index,
            ),
            expiresAt: stored.expires_at ? new Date(stored.expires_at) : undefined,
            ttlSeconds: stored.body.ttl_seconds ?? stored.ttl_seconds,
          };
        }
      }
    },
    async get(name) {
      const loaded = await items.load((await items.get([`${itemPrefix(name)}0`]))[0]);
      return loaded && itemOf(loaded);
    },
    async write({ item, vectors: copied, expiresAt, ttlSeconds }) {
      const fields = {
        namespace: item.namespace,
        key: item.key,
        value: asJson(item.value, true) as Item['value'],
      };
      const fitting = copied && draftOf(fields, copied.length, copied[0]?.length ?? 0);
      const [draft, vectors] =
        fitting && fitting.vectors === copied.length ? [fitting, copied] : await store['embed'](fields);
      // Without a time to live of its own, an item gets the store's default when it is read.
      const defaultMinutes = store['options'].ttl?.defaultTtl;
      const seconds = ttlSeconds ?? (defaultMinutes && Math.ceil(defaultMinutes * 60));
      const body = {
        ...draft.body,
        created_at: new Date(item.createdAt).toISOString(),
        updated_at: new Date(item.updatedAt).toISOString(),
        ...(expiresAt && seconds && { ttl_seconds: seconds }),
      };
      await items.put(
        { ...draft, body },
        await Promise.all(vectors.map((vector) => store['vectors'].encode(vector))),
        expiresAt ? (expiresAt.getTime() - Date.now()) / 60_000 : null,
      );
    },
  };
}
