import { decodeOperation, encodeUtf8 } from '#codec';
import { type PutOperation, RUN_IDS, RUN_TYPES, stringifyExactJson } from '#contracts';
import type { BatchState } from '../batch/batch-state';
import { fieldsAt, jsonOfFields } from '../json/json-members';
import type { CheckedPut } from '../objects/apply-write';
import { readVersion } from '../query/matches';
import { hasRunRules } from '../rows/rules-row';
import { itemsOf } from './run-fields';
import { type Answer, isEntry, StoredRun } from './stored-run';

/**
 * Returns a direct write of a run with the true author of each answer; `undefined` if it needs no change. An answer that the
 * run already has keeps its author. A new one is by the writer, by its author in a merged fork, and by no one in an import.
 */
export function withTrueAuthors(
  state: BatchState,
  { ns, view, put, bytes, live }: CheckedPut,
): PutOperation | undefined {
  if (!hasRunRules(state.rows)) return undefined;
  const operation = decodeOperation(bytes, put) as PutOperation;
  if (operation.type !== RUN_TYPES.run || !operation.id.startsWith(RUN_IDS.run)) return undefined;
  const fields = fieldsAt(encodeUtf8(operation.bodyJson));
  const written = fields.get('answers');
  if (written === undefined || written === '[]') return undefined;
  state.spend(operation.bodyJson.length + (live?.jsonBytes ?? 0));
  const previous = live && StoredRun.parse(readVersion(state.rows, ns, live).json);
  const known = new Map(previous?.answers.map((one) => [contentOf(one), one.by]));
  const answers = (itemsOf(written, isEntry) as readonly Answer[]).map((one) => {
    const content = contentOf(one);
    if (known.has(content)) return { ...one, by: known.get(content) };
    const by = view.merge ? one.by : operation.copied ? undefined : view.provenance?.by;
    return { ...one, by: by ?? null };
  });
  const json = stringifyExactJson(answers);
  return json === written ? undefined : { ...operation, bodyJson: jsonOfFields(fields.set('answers', json)) };
}

/** Compares numbers as doubles, because an SDK may write `1.0` back as `1`. */
function contentOf({ id, data = null, value = null }: Answer): string {
  return JSON.stringify(JSON.parse(stringifyExactJson([id, data, value])));
}
