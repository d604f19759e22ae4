import {
  type PatchOperation,
  type Preconditions,
  type PutOperation,
  readTime,
  StateError,
  stringifyExactJson,
  type Tags,
} from '#contracts';
import { parseJsonPatch, parseTime } from '#state-machine';
import { invalidField } from '../../http/errors';
import type { PutObjectDto } from './objects.dto';

const NO_TAGS: Tags = Object.freeze(Object.create(null) as Record<string, string>);
const NO_PARENTS: readonly string[] = Object.freeze([]);

/** Builds a put operation from validated fields, with defaults for omitted ones. */
export function putOf(fields: PutObjectDto, id: string, preconditions: Preconditions): PutOperation {
  return {
    op: 'put',
    id,
    type: fields.type ?? 'object',
    bodyJson: fields.body === undefined ? 'null' : stringifyExactJson(fields.body),
    tags: fields.tags ?? NO_TAGS,
    ttlSeconds: fields.ttl_seconds ?? undefined,
    parents: fields.parents ?? NO_PARENTS,
    notBeforeMs: typeof fields.not_before === 'string' ? readTime(fields.not_before).timeMs : undefined,
    attempts: fields.attempts ?? undefined,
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
