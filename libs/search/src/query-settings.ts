// Checks a search against the settings of its namespace. A search can add a vector field, but not override the operator.
import type { SearchSettings, VectorSettings } from '#contracts';
import { invalid } from './errors';
import type { SearchQuery } from './search-index';

export function checkQuery({ text, vector, vectorField }: SearchQuery, settings: SearchSettings = {}): void {
  const isTextOff = settings.text?.length === 0;
  if (text !== undefined && isTextOff)
    throw invalid('text', 'text search is off in this namespace; add paths to its setting search.text');
  if (vector === undefined) return;
  const field = settings.vector ?? (isTextOff ? undefined : vectorField);
  if (field === undefined) {
    const alternative = isTextOff ? '' : 'name one in vector_field, or ';
    throw invalid(
      'vector',
      `this namespace has no vector field; ${alternative}set one with PUT /admin/namespaces/{ns}/search`,
    );
  }
  const { path, dimensions, metric } = field;
  if (vectorField !== undefined && (vectorField.path !== path || vectorField.metric !== metric))
    throw invalid(
      'vector_field',
      `the settings of this namespace have the path ${path} and the metric ${metric}; use those`,
    );
  if (vector.length !== dimensions)
    throw invalid('vector', `must have ${dimensions} dimensions in this namespace, not ${vector.length}`);
  if (metric === 'cosine' && vector.every((value) => value === 0))
    throw invalid('vector', 'must not be all zeros, because the cosine metric needs a direction');
}

/** Returns the vector field of a search, unless the index of the settings has it. */
export function ownVectorField(
  query: SearchQuery,
  settings: SearchSettings = {},
): VectorSettings | undefined {
  return settings.vector === undefined ? query.vectorField : undefined;
}
