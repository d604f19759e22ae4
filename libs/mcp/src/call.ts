import { randomUUID } from 'node:crypto';
import {
  ApiError,
  type Client,
  ConnectionError,
  type Namespace,
  type SearchHit,
  type SearchQuery,
} from '#client';
import { Embedder, type EmbeddingsService } from './embeddings/embedder';
import { searchByMeaning } from './embeddings/search';
import { MCP_LIMITS } from './limits';

/** The namespace that an MCP client uses. `client` has that client's token. */
export interface Target {
  readonly client: Client;
  readonly ns: string;
  readonly resultBytes: number;
  readonly embeddings?: EmbeddingsService;
}

/** One running request of an MCP client. */
export class Call {
  readonly objects: Namespace;
  readonly resultBytes: number;
  readonly embedder: Embedder | undefined;
  /** A problem that didn't fail the call. The result of a tool includes it. */
  warning: string | undefined;

  constructor(
    private readonly target: Target,
    readonly signal: AbortSignal,
  ) {
    this.objects = target.client.namespace(target.ns);
    this.resultBytes = target.resultBytes;
    this.embedder = target.embeddings && new Embedder(target.embeddings, signal);
  }

  /** Searches by words and, with an embeddings service, by meaning. */
  search(query: SearchQuery, signal = this.signal): Promise<readonly SearchHit[]> {
    return searchByMeaning(query, {
      embedder: this.embedder,
      search: (one) => this.objects.search(one, { signal }),
      warn: (message) => (this.warning = message),
    });
  }

  /** Sends a single request. The SDK's own `getMany` collects any amount of data, and its `claim` renews leases. */
  async post<Result>(route: 'get' | 'claim', body: object): Promise<Result> {
    const { client, ns } = this.target;
    const headers = route === 'claim' ? { 'idempotency-key': randomUUID() } : undefined;
    const path = `/v1/${encodeURIComponent(ns)}/${route}`;
    const { json } = await client.request('POST', path, { body, headers, signal: this.signal });
    return json as Result;
  }
}

/** Describes a failure for a model, with the details that it needs for its next step. */
export function messageOf(error: unknown): string {
  let message = error instanceof Error ? error.message : String(error);
  if (error instanceof ConnectionError) message += '. Check that AgentState is running, then retry.';
  if (error instanceof ApiError && error.code !== '') {
    const { detail = '', current_commit_seq: version, allowed_regions: regions } = error.problem;
    message = [
      `${error.code}: ${detail}`,
      ...(version === undefined ? [] : [`current_commit_seq: ${version}`]),
      ...(regions === undefined ? [] : [`allowed_regions: ${regions.join(', ')}`]),
    ].join('\n');
  }
  return message.slice(0, MCP_LIMITS.errorCharacters);
}
