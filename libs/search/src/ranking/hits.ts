import { decodeUtf8, encodeUtf8 } from '#codec';
import { LIMITS, parseExactJson, stringifyExactJson } from '#contracts';
import { hideValue, isRecord, stepsOf, type StoredObject, stringsOf, valueAt } from '../bodies';
import { resultsTooLarge } from '../errors';
import type { Hit, Reading, SearchQuery } from '../query';
import { highlight } from '../text/highlight';
import type { TextFields } from '../text/text-content';
import { parseQuery } from '../text/text-query';
import type { FoundObjects } from './found-objects';
import type { Explained } from './fusion';

/** Adds the objects to a ranking, in the form that the query requests. Throws if they exceed the limit of a response. */
export function* hitsOf(
  ranked: readonly Explained[],
  query: SearchQuery,
  { paths, hidden = '$' }: TextFields,
  objects: FoundObjects,
): Reading<readonly Hit[]> {
  const { text = '', fields } = query;
  const words = query.highlight === true ? parseQuery(text) : undefined;
  const vectorPath = stepsOf(hidden);
  const showsVector = fields?.some((field) => field === vectorPath[0]) === true;
  const parts = new Map<string, Pick<Hit, 'json' | 'highlights'>>();
  let bytes = 0;
  const ids = ranked.map(({ id }) => id);
  yield* objects.each(ids, (found) => {
    if (bytes > LIMITS.searchResultBytes) throw resultsTooLarge();
    const object = parseExactJson(decodeUtf8(found.json)) as StoredObject;
    const { body } = object;
    if (!showsVector) hideValue(body, vectorPath);
    if (fields && isRecord(body))
      object.body = Object.fromEntries(Object.entries(body).filter(([key]) => fields.includes(key)));
    const json = encodeUtf8(stringifyExactJson(object));
    bytes += json.length;
    hideValue(body, vectorPath);
    const texts = words ? paths.flatMap((path) => stringsOf(valueAt(body, stepsOf(path)))) : [];
    parts.set(found.id, { json, highlights: words && highlight(texts, words) });
  });
  return ranked.flatMap(({ id, score, explanation }) => {
    const part = parts.get(id);
    return part ? { id, score, ...part, explanation: query.explain === true ? explanation : undefined } : [];
  });
}
