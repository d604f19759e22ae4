import { Client, type RunContext } from '@agentstate/client';
import { CallOrder, NamespaceScope } from '@agentstate/client/session-log';
import {
  BaseStore,
  type IndexConfig,
  type Item,
  type ListNamespacesOperation,
  type MatchCondition,
  type Operation,
  type OperationResults,
  type PutOperation,
  type SearchItem,
  type SearchOperation,
  validateNamespace,
} from '@langchain/langgraph-checkpoint';
import { type Draft, draftOf, type Fields } from './draft.js';
import { type ItemName, itemPrefix, leadingLabels, namespacePrefix } from './ids.js';
import { ITEM, itemOf, Items, type Loaded, outlineOf, type Stored } from './items.js';
import { asJson, wellFormed } from './json.js';
import { LATEST } from './responses.js';
import { type Hit, PAGE_OBJECTS, type PageEnds, Search, type Slice } from './search.js';
import { joinTexts, textsToEmbed } from './texts.js';
import { VectorIndex } from './vector-index.js';

/** The expiry of items. */
export interface TtlOptions {
  /** Minutes until an item expires. Default: never. */
  readonly defaultTtl?: number;
  /** Whether `get` and `search` restart the time of the items that they return. Default `true`. */
  readonly refreshOnRead?: boolean;
}

/** Options of {@link AgentStateStore}. */
export interface StoreOptions {
  /**
   * The AgentState namespace of all items. Default `langgraph-store`. With a pattern, such as `t/eu/*`, use `config.store` in a
   * graph that `runGraph` serves, or {@link AgentStateStore.forRun}; a direct call throws.
   */
  readonly namespace?: string;
  /** Lets all tenants of a pool use this one namespace. Default: a pool's run in another namespace fails. */
  readonly shared?: boolean;
  /** Enables semantic search. Without it, `search` ignores its `query`. */
  readonly index?: IndexConfig;
  /** The expiry of items. */
  readonly ttl?: TtlOptions;
  /** The order of a search without a query. `newest` starts with the item that was put last. Default `id`. */
  readonly order?: 'id' | 'newest';
}

/** The parts of a store that belong to one AgentState namespace. */
interface Tenant {
  readonly order: CallOrder;
  readonly items: Items;
  readonly vectors: VectorIndex;
  readonly pageEnds: PageEnds;
}

/** A LangGraph store: JSON items in hierarchical namespaces, shared by all threads. */
export class AgentStateStore extends BaseStore {
  private tenants: NamespaceScope<Tenant>;

  /** Creates a store from a client, or from the URL of a node. */
  constructor(
    clientOrUrl: Client | string,
    private readonly options: StoreOptions = {},
  ) {
    super();
    const { order = 'id', index } = options;
    if (!['id', 'newest'].includes(order)) throw new Error(`unknown order ${order}; use 'id' or 'newest'`);
    const client = typeof clientOrUrl === 'string' ? new Client(clientOrUrl) : clientOrUrl;
    const create = (namespace: string): Tenant => ({
      order: new CallOrder(),
      items: new Items(client.namespace(namespace)),
      vectors: new VectorIndex(client, namespace, index?.dims ?? 0),
      pageEnds: new Map(),
    });
    const { namespace = 'langgraph-store', shared } = options;
    this.tenants = new NamespaceScope(namespace, create, {
      subject: 'store',
      client,
      shared,
      fenced: (tenant, lease) => ({
        ...tenant,
        items: new Items(tenant.items.objects.fencedBy(lease)),
        vectors: tenant.vectors.fencedBy(lease),
      }),
    });
  }

  private get tenant(): Tenant {
    return this.tenants.current;
  }

  private get items(): Items {
    return this.tenant.items;
  }

  private get vectors(): VectorIndex {
    return this.tenant.vectors;
  }

  /**
   * Returns this store for a run. With a pattern, the result uses the run's namespace, in any async context. Its writes are
   * refused once that namespace was removed or rewound. Throws `RunFailed` if the run is outside the pattern, or
   * would share a namespace with other tenants.
   */
  forRun(run: RunContext): AgentStateStore {
    return this.withScope(this.tenants.forRun(run));
  }

  /** Returns a bound store for the nodes of a graph. A library may keep it for the runs of other tenants. @internal */
  injected(run: RunContext): AgentStateStore {
    return this.withScope(this.tenants.injected(run));
  }

  private withScope(tenants: NamespaceScope<Tenant>): AgentStateStore {
    if (tenants === this.tenants) return this;
    const bound = Object.create(this) as AgentStateStore;
    bound.tenants = tenants;
    return bound;
  }

  /** Creates a store from the URL of a node. */
  static fromConnString(url: string, options?: StoreOptions): AgentStateStore {
    return new AgentStateStore(url, options);
  }

  /**
   * Prepares semantic search. The first put or search with a vector calls it if necessary. With an admin token, nodes keep the vector
   * index ready. With any other, they build it for a search. With a pattern, it does nothing before `forRun`.
   */
  async setup(): Promise<void> {
    if (this.options.index && !this.tenants.isPattern) await this.vectors.setup();
  }

  /** Creates or replaces an item. `ttl` is in minutes; with `null`, the item never expires. */
  override async put(
    namespace: string[],
    key: string,
    value: Item['value'],
    index?: false | string[],
    options: { readonly ttl?: number | null } = {},
  ): Promise<void> {
    validateNamespace(namespace);
    await this.write({ namespace, key, value, ...(index !== undefined && { index }) }, options.ttl);
  }

  /** Runs the operations in order. Each write is atomic; the batch is not. */
  async batch<Op extends Operation[]>(operations: Op): Promise<OperationResults<Op>> {
    const results: unknown[] = [];
    for (const operation of operations) {
      if ('namespacePrefix' in operation) results.push(await this.find(operation));
      else if ('value' in operation) results.push(await this.write(operation));
      else if ('key' in operation) results.push(await this.read(operation));
      else results.push(await this.namespaces(operation));
    }
    return results as OperationResults<Op>;
  }

  private async read(name: ItemName): Promise<Item | null> {
    const [stored] = await this.items.get([`${itemPrefix(name)}0`]);
    const loaded = await this.items.load(stored);
    return loaded ? this.use(loaded) : null;
  }

  private async write(
    operation: PutOperation,
    minutes: number | null = this.options.ttl?.defaultTtl ?? null,
  ): Promise<void> {
    const { namespace, key, index: paths } = operation;
    const prefix = itemPrefix(operation);
    if (operation.value === null) return this.tenant.order.run(prefix, () => this.items.delete(operation));
    if (operation.value === undefined)
      throw new Error(
        `the value of item ${JSON.stringify(key)} is undefined; pass an object, or call delete`,
      );
    const value = asJson(operation.value, true) as Fields['value'];
    await this.tenant.order.start(prefix, async (turn) => {
      const [draft, vectors] = await this.embed({ namespace, key, value }, paths);
      const encoded = await Promise.all(vectors.map((vector) => this.vectors.encode(vector)));
      await turn;
      await this.items.put(draft, encoded, minutes);
    });
  }

  private async embed(fields: Fields, paths?: PutOperation['index']): Promise<[Draft, number[][]]> {
    const { index } = this.options;
    const texts = index && paths !== false ? textsToEmbed(fields.value, paths ?? index.fields ?? ['$']) : [];
    const draft = draftOf(fields, texts.length, index?.dims ?? 0);
    const vectors =
      index && texts.length > 0 ? await index.embeddings.embedDocuments(joinTexts(texts, draft.vectors)) : [];
    const wrong = vectors.find(({ length }) => length !== index?.dims);
    if (wrong)
      throw new Error(`the model returned ${wrong.length} dimensions; set index.dims to that number`);
    return [draft, vectors];
  }

  private async find(operation: SearchOperation): Promise<SearchItem[]> {
    const { namespacePrefix: labels, query, limit = 10, offset = 0 } = operation;
    const search = new Search(this.items, { labels, filter: operation.filter ?? {} });
    if (limit <= 0) return [];
    const vector = query ? await this.options.index?.embeddings.embedQuery(wellFormed(query)) : undefined;
    // A large item can disappear before its parts are read. Callers take a short page for the last, so it is filled.
    for (let size = limit; ;) {
      const hits = await this.hits(search, vector, { offset, limit: size });
      const loads = hits.map(async ({ object, score }) => {
        const loaded = await this.items.load(object);
        return loaded && search.matches(loaded.fields) ? [{ loaded, score }] : [];
      });
      const found = (await Promise.all(loads)).flat().slice(0, limit);
      if (found.length >= limit || hits.length < size) {
        return Promise.all(
          found.map(async ({ loaded, score }) => ({
            ...(await this.use(loaded)),
            ...(score !== undefined && { score }),
          })),
        );
      }
      size += limit - found.length;
    }
  }

  private hits(search: Search, vector: number[] | undefined, slice: Slice): Promise<Hit[]> {
    // A vector of zeros is equally far from all items, and the server rejects it.
    if (vector?.some(Boolean)) return search.nearest(this.vectors, vector, slice);
    return this.options.order === 'newest' ? search.newest(slice) : search.byId(slice, this.tenant.pageEnds);
  }

  /** Returns the item of an object, and restarts its time to live. */
  private async use(loaded: Loaded): Promise<Item> {
    const { stored } = loaded;
    if (stored.ttl_seconds !== undefined && this.options.ttl?.refreshOnRead !== false)
      await this.items.refresh(stored);
    return itemOf(loaded);
  }

  private async namespaces(operation: ListNamespacesOperation): Promise<string[][]> {
    const { matchConditions = [], maxDepth, limit, offset } = operation;
    const start = [...(matchConditions.find(({ matchType }) => matchType === 'prefix')?.path ?? []), '*'];
    // Without the last slash, the namespace that equals the prefix also has a segment.
    const prefix = namespacePrefix(leadingLabels(start.slice(0, start.indexOf('*')))).slice(0, -1);
    const found = new Map<string, string[]>();
    for await (const rest of this.items.objects.prefixes({
      prefix,
      delimiter: ':',
      pageSize: PAGE_OBJECTS,
      ...LATEST,
    })) {
      const labels = rest.startsWith('/') ? await this.labelsOf(prefix + rest) : undefined;
      if (!labels || !matchConditions.every((condition) => matches(condition, labels))) continue;
      const shown = labels.slice(0, maxDepth);
      found.set(shown.join('\0'), shown);
    }
    const sorted = [...found].sort(([a], [b]) => (a < b ? -1 : 1));
    return sorted.slice(offset, offset + limit).map(([, labels]) => labels);
  }

  /** Ids contain only the digest of a long label or namespace, and half a character can't be decoded. */
  private async labelsOf(path: string): Promise<string[] | undefined> {
    if (!/\+|%ED%[AB]/.test(path)) return path.split('/').slice(1, -1).map(decodeURIComponent);
    const query = { prefix: `${path}:`, type: ITEM, fields: ['format', 'namespace', 'outline'] };
    const item = await this.items.objects.query(query, LATEST).first();
    return item && outlineOf(item as Stored).namespace;
  }
}

function matches({ matchType, path }: MatchCondition, labels: readonly string[]): boolean {
  const start = matchType === 'prefix' ? 0 : labels.length - path.length;
  return (
    path.length <= labels.length && path.every((label, at) => label === '*' || label === labels[start + at])
  );
}
