import { Inject, Injectable, type OnModuleDestroy } from '@nestjs/common';
import { Gauge } from 'prom-client';
import { type CommitSeq, LIMITS, type VectorSettings } from '#contracts';
import type { Caller, Engine, ReadResponse } from '#replication';
import { resultsTooLarge, Search, type SearchQuery } from '#search';
import { memoryBudget, SERVER_CONFIG, type ServerConfig } from '../../config';
import { invalidField } from '../../http/errors';
import { LOGGER, type Logger } from '../../logging';
import { ServerMetrics } from '../../metrics';
import { ENGINE } from '../../replication';
import { liveFilter } from '../query/live-filter';
import { readOptions, type ReadParameters } from '../requests/parameters';
import type { SearchDto } from './search.dto';

const MAINTENANCE_MS = 1_000;
/** Well below the timeouts of clients, so that they receive the progress of a long build. */
const PATIENCE_MS = 5_000;
const CLOSE = Buffer.from('}');

/** Owns the search indexes of this node. */
@Injectable()
export class SearchService implements OnModuleDestroy {
  private readonly indexes: Search;
  private readonly timer: NodeJS.Timeout;

  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    @Inject(SERVER_CONFIG) config: ServerConfig,
    @Inject(LOGGER) logger: Logger,
    metrics: ServerMetrics,
  ) {
    this.indexes = new Search({
      engine,
      memoryBytes: config.searchMemoryBytes ?? memoryBudget(config.memoryLimitBytes).searchBytes,
      patienceMs: PATIENCE_MS,
      onWarning: (what, error) => logger.warn({ err: error }, what),
    });
    this.timer = setInterval(() => void this.indexes.maintain(), MAINTENANCE_MS).unref();
    registerMetrics(metrics, this.indexes);
  }

  onModuleDestroy(): Promise<void> {
    clearInterval(this.timer);
    return this.indexes.stop();
  }

  /** Returns a page with the JSON of each result. */
  async search(caller: Caller, search: SearchDto, parameters: ReadParameters): Promise<ReadResponse> {
    const { ns } = caller;
    const query = queryOf(ns, search);
    const { hits, commitSeq } = await this.indexes.search(ns, query, readOptions(caller, parameters));
    const objects: Uint8Array[] = [];
    let bytes = 0;
    for (const { id, json, ...scored } of hits) {
      const object = json ?? (await this.readStored(caller, id, query, commitSeq));
      if (object === undefined) continue;
      if (bytes > LIMITS.searchResultBytes) throw resultsTooLarge();
      bytes += object.length;
      const head = Buffer.from(`${JSON.stringify(scored).slice(0, -1)},"object":`);
      objects.push(Buffer.concat([head, object, CLOSE]));
    }
    return { outcome: { kind: 'page', objects }, commitSeq };
  }

  /** Reads an object with its vector as the client wrote it; `undefined` if the object no longer matches. */
  private async readStored(
    caller: Caller,
    id: string,
    { filter, fields }: SearchQuery,
    minSeq: CommitSeq,
  ): Promise<Uint8Array | undefined> {
    const { outcome } = await this.engine.read(
      { kind: 'query', ns: caller.ns, ids: { gte: id, lte: id }, fields, order: 'id', limit: 1, ...filter },
      readOptions(caller, { consistency: 'stale', min_seq: minSeq }),
    );
    if (outcome.kind !== 'page') throw new Error(`expected a page from the engine, got ${outcome.kind}`);
    return outcome.objects[0];
  }
}

function queryOf(ns: string, search: SearchDto): SearchQuery {
  const text = search.text ?? undefined;
  const vector = search.vector ?? undefined;
  if (text === undefined && vector === undefined)
    throw invalidField('text', 'is missing; send text, vector or both');
  return {
    text,
    vector,
    vectorField: vectorFieldOf(search),
    filter: liveFilter(ns, search.filter ?? {}),
    limit: search.limit ?? LIMITS.searchHitsDefault,
    fields: search.fields ?? undefined,
    highlight: search.highlight === true,
    explain: search.explain === true,
  };
}

function vectorFieldOf({ vector, vector_field: field }: SearchDto): VectorSettings | undefined {
  if (!field || !vector) return undefined;
  if (vector.length === 0 || vector.length > LIMITS.vectorDimensions)
    throw invalidField('vector', `must have 1 to ${LIMITS.vectorDimensions} dimensions`);
  return { path: field.path, dimensions: vector.length, metric: field.metric ?? 'cosine' };
}

function registerMetrics({ registry }: ServerMetrics, indexes: Search): void {
  new Gauge({
    name: 'search_indexes',
    help: 'Search indexes on this node, by state',
    labelNames: ['state'],
    registers: [registry],
    collect(): void {
      for (const state of ['ready', 'building'] as const) this.set({ state }, indexes.stats()[state]);
    },
  });
  new Gauge({
    name: 'search_index_bytes',
    help: 'Estimated memory of all search indexes; SEARCH_MEMORY_BYTES limits it',
    registers: [registry],
    collect(): void {
      this.set(indexes.stats().bytes);
    },
  });
}
