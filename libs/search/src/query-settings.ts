// Checks a search against the settings of its namespace. A search can add a vector field, but not override the operator.
import type { SearchSettings, VectorSettings } from '#contracts';
import { stepsOf } from './bodies';
import { invalid } from './errors';
import type { SearchQuery } from './query';
import type { SearchPlan } from './ranking/run-search';
import type { IndexSpec } from './search-index';

/** Returns the fields that a search compares, and the indexes that it needs unless it is narrow. Throws if it is invalid. */
export function planOf(
  ns: string,
  query: SearchQuery,
  settings: SearchSettings = {},
): { readonly plan: Omit<SearchPlan, 'nowMs'>; readonly specs: readonly IndexSpec[] } {
  checkQuery(query, settings);
  const { text, vector } = specsOf(ns, settings, query.vectorField);
  const byVector = query.vector && vector;
  return {
    plan: { query, text: text.fields, vector: byVector?.fields },
    specs: [...(query.text === undefined ? [] : [text]), ...(byVector ? [byVector] : [])],
  };
}

/** Returns the indexes that are built before any search: those whose fields the settings name. */
export function configuredSpecs(ns: string, settings: SearchSettings = {}): readonly IndexSpec[] {
  const { text, vector } = specsOf(ns, settings, undefined);
  const hasText = settings.text === undefined ? vector === undefined : settings.text.length > 0;
  return [...(hasText ? [text] : []), ...(vector ? [vector] : [])];
}

/** Whether a search can still need this index. */
export function isCurrent(spec: IndexSpec, settings: SearchSettings = {}): boolean {
  if (spec.hasOwnField) return settings.vector === undefined && settings.text?.length !== 0;
  return isSame(spec, specsOf(spec.ns, settings, undefined)[spec.kind]);
}

/** Whether two indexes have the same content. The spelling of a vector's path makes no difference. */
export function isSame(left: IndexSpec, right: IndexSpec | undefined): boolean {
  const contentOf = ({ fields, ...rest }: IndexSpec): string =>
    JSON.stringify([rest, 'path' in fields ? { ...fields, path: stepsOf(fields.path) } : fields]);
  return right !== undefined && contentOf(left) === contentOf(right);
}

function specsOf(
  ns: string,
  settings: SearchSettings,
  named: VectorSettings | undefined,
): {
  text: Extract<IndexSpec, { kind: 'text' }>;
  vector: Extract<IndexSpec, { kind: 'vector' }> | undefined;
} {
  const field = settings.vector ?? named;
  // All searches share one text index, so it doesn't depend on the field that they name.
  const fields = { paths: [...(settings.text ?? ['$'])], hidden: settings.vector?.path };
  return {
    text: { ns, hasOwnField: false, kind: 'text', fields },
    vector: field && { ns, hasOwnField: field !== settings.vector, kind: 'vector', fields: field },
  };
}

function checkQuery({ text, vector, vectorField }: SearchQuery, settings: SearchSettings): void {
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
