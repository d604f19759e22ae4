import type { ApiError, SearchHit, SearchQuery } from '#client';
import { type Embedder, EmbeddingsError } from './embedder';

/** The field that `stored-vectors.ts` writes. */
const VECTOR_PATH = '$.embedding';

export interface Searcher {
  readonly embedder: Embedder | undefined;
  search(query: SearchQuery): Promise<readonly SearchHit[]>;
  warn(message: string): void;
}

/** Searches by the words of a text and by its meaning. If its vector is unavailable or rejected, it warns and uses the words. */
export async function searchByMeaning(query: SearchQuery, searcher: Searcher): Promise<readonly SearchHit[]> {
  const { text = '' } = query;
  if (!searcher.embedder || query.vector || text.trim() === '') return searcher.search(query);
  try {
    const [vector] = await searcher.embedder.vectorsOf([text]);
    return await withinSettings({ ...query, vector, vector_field: { path: VECTOR_PATH } }, searcher);
  } catch (error) {
    if (!(error instanceof EmbeddingsError) && rejectedField(error) !== 'vector') throw error;
    searcher.warn(`Searched by words only, not by meaning: ${(error as Error).message}`);
    return searcher.search(query);
  }
}

/** Only an admin can read the settings of a namespace, so this omits the parts of the query that they reject. */
async function withinSettings(query: SearchQuery, searcher: Searcher): Promise<readonly SearchHit[]> {
  try {
    return await searcher.search(query);
  } catch (error) {
    const field = rejectedField(error);
    if ((field !== 'vector_field' && field !== 'text') || query[field] === undefined) throw error;
    return withinSettings({ ...query, [field]: undefined }, searcher);
  }
}

/** Doesn't use `instanceof`, because the command line searches with another copy of the SDK. */
const rejectedField = (error: unknown): string | undefined =>
  (error as Partial<ApiError>).problem?.errors?.[0]?.field;
