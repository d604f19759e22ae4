import { join } from 'node:path';
import { Inject, Injectable, type OnModuleDestroy } from '@nestjs/common';
import { Gauge } from 'prom-client';
import { LIMITS, type VectorSettings } from '#contracts';
import { type Caller, ENCODED_VECTORS_LEVEL, type Engine, type ReadResponse } from '#replication';
import { readVector, Search, type SearchQuery } from '#search';
import { memoryBudget, SERVER_CONFIG, type ServerConfig } from '../../config';
import { invalidField } from '../../http/errors';
import { LOGGER, type Logger } from '../../logging';
import { ServerMetrics } from '../../metrics';
import { DerivedLink, ENGINE } from '../../replication';
import { liveFilter } from '../query/live-filter';
import { readOptions, type ReadParameters } from '../requests/parameters';
import type { SearchDto } from './search.dto';

const MAINTENANCE_MS = 500;
/** Well below the timeouts of clients, so that they receive the progress of a long build. */
const PATIENCE_MS = 5_000;
const CLOSE = Buffer.from('}');

/** Owns the search indexes of this node. */
@Injectable()
export class SearchService implements OnModuleDestroy {
  private readonly searches: Search;
  private readonly timer: NodeJS.Timeout;

  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    @Inject(SERVER_CONFIG) config: ServerConfig,
    @Inject(LOGGER) logger: Logger,
    metrics: ServerMetrics,
    link: DerivedLink,
  ) {
    this.searches = new Search({
      engine,
      // A restore and a quarantine replace this folder together with the states.
      folder: join(config.dataDir, 'groups', 'search'),
      memoryBytes: config.searchMemoryBytes ?? memoryBudget(config.memoryLimitBytes).searchBytes,
      patienceMs: PATIENCE_MS,
      onWarning: (what, error) => logger.warn({ err: error }, what),
    });
    const { indexes } = this.searches;
    link.indexes = indexes;
    this.timer = setInterval(() => void indexes.maintain(), MAINTENANCE_MS).unref();
    registerMetrics(metrics, indexes);
  }

  onModuleDestroy(): Promise<void> {
    clearInterval(this.timer);
    return this.searches.indexes.stop();
  }

  /** Returns a page with the JSON of each result. */
  async search(caller: Caller, search: SearchDto, parameters: ReadParameters): Promise<ReadResponse> {
    const { ns } = caller;
    // Adapters store vectors as base64 once this is accepted. An older node would not find them.
    if (typeof search.vector === 'string' && this.engine.commandLevel < ENCODED_VECTORS_LEVEL)
      throw invalidField('vector', 'must be a list of numbers until all nodes of the cluster are upgraded');
    const { hits, commitSeq } = await this.searches.search(
      ns,
      queryOf(ns, search),
      readOptions(caller, parameters),
    );
    const objects = hits.map(({ score, highlights, explanation, json }) => {
      const head = `${JSON.stringify({ score, highlights, explanation }).slice(0, -1)},"object":`;
      return Buffer.concat([Buffer.from(head), json, CLOSE]);
    });
    return { outcome: { kind: 'page', objects }, commitSeq };
  }
}

function queryOf(ns: string, search: SearchDto): SearchQuery {
  const text = search.text ?? undefined;
  const vector = readVector(search.vector);
  if (text === undefined && vector === undefined)
    throw invalidField('text', 'is missing; send text, vector or both');
  return {
    text,
    vector,
    vectorField: vectorFieldOf(search, vector),
    exact: search.exact ?? undefined,
    filter: liveFilter(ns, search.filter ?? {}),
    limit: search.limit ?? LIMITS.searchHitsDefault,
    fields: search.fields ?? undefined,
    highlight: search.highlight === true,
    explain: search.explain === true,
  };
}

function vectorFieldOf(
  { vector_field: field }: SearchDto,
  vector: Float32Array | undefined,
): VectorSettings | undefined {
  if (!field || !vector) return undefined;
  if (vector.length === 0 || vector.length > LIMITS.vectorDimensions)
    throw invalidField('vector', `must have 1 to ${LIMITS.vectorDimensions} dimensions`);
  return { path: field.path, dimensions: vector.length, metric: field.metric ?? 'cosine' };
}

function registerMetrics({ registry }: ServerMetrics, indexes: Search['indexes']): void {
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
