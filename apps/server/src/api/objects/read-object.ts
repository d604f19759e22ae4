import {
  LIMITS,
  type PatchOperation,
  type Preconditions,
  type PutOperation,
  readTime,
  StateError,
  stringifyExactJson,
  type Tags,
} from '#contracts';
import { attemptsError, parseJsonPatch, parseTime, tagsError, ttlError, typeError } from '#state-machine';
import { invalidField } from '../../http/errors';
import { idError } from '../../http/identifiers';
import { FastValidator } from '../requests/validation';

const NO_TAGS: Tags = Object.freeze(Object.create(null) as Record<string, string>);
const NO_PARENTS: readonly string[] = Object.freeze([]);

/** Validation rules for the fields of a put. */
export const PUT_FIELD_RULES = {
  id: idError,
  type: typeError,
  body: () => undefined,
  tags: tagsError,
  ttl_seconds: ttlError,
  not_before: (value: unknown) => readTime(value).reason,
  attempts: attemptsError,
  parents: (value: unknown) =>
    Array.isArray(value) && value.length <= LIMITS.parents && value.every(isParent)
      ? undefined
      : `must be a list of at most ${LIMITS.parents} strings of 1 to ${LIMITS.parentCharacters} characters`,
};
export const PUT_FIELDS = new FastValidator(PUT_FIELD_RULES);

function isParent(value: unknown): boolean {
  return typeof value === 'string' && value.length >= 1 && value.length <= LIMITS.parentCharacters;
}

/**
 * Parses a put request by the rules of `PutObjectDto`. `pathId` is the validated id from the path. If neither path
 * nor body has an id, `makeId` generates one.
 */
export function readPutObject(
  body: unknown,
  source: { readonly pathId?: string; readonly makeId: () => string; readonly preconditions: Preconditions },
): PutOperation {
  const fields = PUT_FIELDS.read(body);
  const bodyId = (fields['id'] ?? undefined) as string | undefined;
  const { pathId } = source;
  if (pathId !== undefined && bodyId !== undefined && bodyId !== pathId) {
    throw new StateError('invalid_request', 'id: must match the id in the path, or be omitted', {
      errors: [{ field: 'id', reason: 'must match the id in the path, or be omitted' }],
    });
  }
  return putOf(fields, pathId ?? bodyId ?? source.makeId(), source.preconditions);
}

/** Builds a put operation from validated fields, with defaults for omitted ones. */
export function putOf(
  fields: Readonly<Record<string, unknown>>,
  id: string,
  preconditions: Preconditions,
): PutOperation {
  return {
    op: 'put',
    id,
    type: (fields['type'] as string | null | undefined) ?? 'object',
    bodyJson: fields['body'] === undefined ? 'null' : stringifyExactJson(fields['body']),
    tags: (fields['tags'] as Tags | null | undefined) ?? NO_TAGS,
    ttlSeconds: (fields['ttl_seconds'] as number | null | undefined) ?? undefined,
    parents: (fields['parents'] as readonly string[] | null | undefined) ?? NO_PARENTS,
    notBeforeMs: typeof fields['not_before'] === 'string' ? readTime(fields['not_before']).timeMs : undefined,
    attempts: (fields['attempts'] as number | null | undefined) ?? undefined,
    ifMatch: preconditions.ifMatch,
    ifNoneMatch: preconditions.ifNoneMatch,
  };
}

/** Media types of the two patch formats. */
export const PATCH_MEDIA_TYPES = {
  merge: 'application/merge-patch+json',
  json: 'application/json-patch+json',
} as const;

const MEMBERS: ReadonlySet<string> = new Set([
  'type',
  'body',
  'tags',
  'ttl_seconds',
  'not_before',
  'attempts',
]);

/** Validates the format of a patch and returns it as text. The state machine checks whether it fits the object. */
export function readPatch(format: PatchOperation['format'], patch: unknown, field = ''): string {
  if (patch === undefined) throw new StateError('invalid_json', 'The body is empty. Send a patch.');
  if (format === 'json') {
    const parsed = parseJsonPatch(patch);
    if (parsed.kind === 'malformed') throw invalidField(`${field}${parsed.error.field}`, parsed.error.reason);
    (patch as Members[]).forEach((step, at) => {
      if (step['op'] !== 'add' && step['op'] !== 'replace') return;
      if (step['path'] === '/not_before') normalizeTime(step, 'value', `${field}[${at}].value`);
      if (step['path'] === '') normalizeTime(step['value'], 'not_before', `${field}[${at}].value.not_before`);
    });
    return stringifyExactJson(patch);
  }
  if (typeof patch !== 'object' || patch === null || Array.isArray(patch))
    throw invalidField(field || 'body', 'a merge patch must be a JSON object');
  const unknown = Object.keys(patch).find((key) => !MEMBERS.has(key));
  if (unknown !== undefined)
    throw invalidField(
      `${field && `${field}.`}${unknown.slice(0, 128)}`,
      'cannot be patched; use type, body, tags, ttl_seconds, not_before or attempts',
    );
  normalizeTime(patch, 'not_before', `${field && `${field}.`}not_before`);
  return stringifyExactJson(patch);
}

type Members = Record<string, unknown>;

/** Rewrites a time in a patch as RFC 3339, the only form that the state machine of every release reads. */
function normalizeTime(parent: unknown, name: string, field: string): void {
  const text = (parent as Members | null)?.[name];
  if (typeof text !== 'string') return;
  const { timeMs, reason } = readTime(text);
  if (reason !== undefined) throw invalidField(field, reason);
  if (parseTime(text) !== timeMs) (parent as Members)[name] = new Date(timeMs).toISOString();
}
