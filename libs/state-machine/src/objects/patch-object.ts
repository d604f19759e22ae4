import { decodeUtf8, type PatchView, utf8Length } from '#codec';
import {
  type CommitSeq,
  type ErrorCode,
  type ErrorExtras,
  type FieldError,
  JsonNumber,
  LIMITS,
  parseExactJson,
  type PutOperation,
  setMember,
  stringifyExactJson,
  type Tags,
} from '#contracts';
import type { ChangeRow } from '../rows/change-row';
import { readLabels } from '../rows/head-row';
import { attemptsError, notBeforeError, parseTime, tagsError, ttlError, typeError } from './object-rules';
import type { Steps } from '../store/steps';
import { applyJsonPatch, type PatchEffort } from '../json/apply-json-patch';
import { isJsonObject, type JsonObject, memberOf } from '../json/json-pointer';
import { parseJsonPatch, mergePatch } from '../json/json-patch';

export type PatchedObject =
  | { readonly kind: 'patched'; readonly put: PutOperation }
  | {
      readonly kind: 'refused';
      readonly code: ErrorCode;
      readonly detail: string;
      readonly extras?: ErrorExtras;
    };

/** The fields of an object that a patch can read and change. */
const MEMBERS: ReadonlySet<string> = new Set(['type', 'body', 'tags', 'ttl_seconds']);
const SCHEDULE_MEMBERS: ReadonlySet<string> = new Set(['not_before', 'attempts']);

/** A patch, the version that it applies to, and its limits. */
export interface PatchRequest {
  readonly id: string;
  readonly version: { readonly commitSeq: CommitSeq; readonly row: ChangeRow };
  /** The bytes that contain the patch. */
  readonly command: Uint8Array;
  readonly view: PatchView;
  /** Shared by all patches of a command with a budget. */
  readonly effort: PatchEffort | undefined;
  /** Whether the patch can read and change `not_before` and `attempts`. Earlier releases rejected such a patch. */
  readonly hasSchedule: boolean;
}

/**
 * Returns the put that creates the patched version. Its time to live starts again, as with every write; parents are
 * kept. A patch that the runtime can't evaluate is rejected, because it fails on every replica. Throws if another
 * replica may succeed: on a corrupt row, or if memory or stack run out. Pauses between the passes over a large body.
 */
export function* patchObject(request: PatchRequest): Steps<PatchedObject> {
  const current = readObject(request.version.row);
  try {
    return yield* evaluate(request, current);
  } catch (error) {
    const isOfPatch = [TypeError, RangeError, SyntaxError].some((kind) => error instanceof kind);
    if (!isOfPatch || OUT_OF_RESOURCES.test((error as Error).message)) throw error;
    return refused('invalid_request', 'the patch cannot be applied to this object; replace the object', {});
  }
}

const OUT_OF_RESOURCES = /call stack|allocation failed/;
/** From this size on, a pass over an object and its patch can take as long as a whole step. */
const LARGE_BYTES = 131_072;
const LARGE_VISITS = 10_000;

function* evaluate(
  { id, version, command, view, effort, hasSchedule }: PatchRequest,
  current: CurrentObject,
): Steps<PatchedObject> {
  let isLarge = current.bodyJson.length + view.patch.end - view.patch.start >= LARGE_BYTES;
  const patch = parseExactJson(decodeUtf8(command, view.patch.start, view.patch.end));
  if (isLarge) yield;
  const visitsLeft = effort?.visitsLeft ?? 0;
  const visible = hasSchedule ? current : { ...current, schedule: {} };
  const changed =
    view.format === 'merge' ? merged(visible, patch) : patched(visible, patch, version.commitSeq, effort);
  if (changed.kind === 'refused') return changed;
  // Copies can make a small object large.
  isLarge ||= visitsLeft - (effort?.visitsLeft ?? 0) >= LARGE_VISITS;
  if (isLarge) yield;
  const { document } = changed;
  if (isJsonObject(document)) roundFields(document);
  const errors = validate(document, hasSchedule);
  if (errors.length > 0) {
    const reasons = errors.map(({ field, reason }) => `${field}: ${reason}`).join('; ');
    return refused('invalid_request', `the patched object is not valid: ${reasons}`, { errors });
  }
  if (isLarge) yield;
  const { limitBytes } = view;
  // Copies alone can make the result much longer than the object and the patch.
  if (view.format === 'json' && bytesLeft(memberOf(document as JsonObject, 'body'), limitBytes) < 0)
    return tooLarge(limitBytes);
  if (isLarge) yield;
  const schedule = hasSchedule ? scheduleOf(document as JsonObject) : scheduleOf(current.schedule);
  return makePut(id, document as JsonObject, { parents: current.parents, schedule, limitBytes });
}

/** Only the body keeps its numbers as written: a time to live of `60.0` is 60. */
function roundFields(document: JsonObject): void {
  for (const [field, value] of Object.entries(document))
    if (field !== 'body' && value instanceof JsonNumber) setMember(document, field, value.double);
}

/** Without an explicit number of attempts, the patch has removed it. */
function scheduleOf(members: JsonObject): Pick<PutOperation, 'notBeforeMs' | 'attempts'> {
  const notBeforeMs = parseTime(memberOf(members, 'not_before'));
  const attempts = (memberOf(members, 'attempts') ?? 0) as number;
  return { ...(notBeforeMs === undefined ? {} : { notBeforeMs }), attempts };
}

/** The current version of an object. The body stays text until it is needed. */
interface CurrentObject {
  readonly type: string;
  readonly tags: Tags;
  readonly ttlSeconds: number | undefined;
  readonly bodyJson: string;
  readonly parents: readonly string[];
  /** `not_before` and `attempts`, if the object has them. */
  readonly schedule: JsonObject;
}

/** A body that the patch doesn't change. Its text is copied to the new version. */
class UntouchedBody {
  constructor(readonly json: string) {}
}

type Changed = { readonly kind: 'changed'; readonly document: unknown } | Refused;
type Refused = Extract<PatchedObject, { kind: 'refused' }>;

function readObject({ json, body, labels }: ChangeRow): CurrentObject {
  const { type, tags } = readLabels(labels);
  // The body is followed by `,"tags":…}`. With the comma replaced by a brace, this is a JSON object.
  const rest = JSON.parse(`{${decodeUtf8(json, body.end + 1)}`) as {
    readonly ttl_seconds?: number;
    readonly parents: readonly string[];
    readonly not_before?: string;
    readonly attempts?: number;
  };
  const bodyJson = decodeUtf8(json, body.start, body.end);
  const { parents, ttl_seconds: ttlSeconds, not_before: notBefore, attempts } = rest;
  const schedule = {
    ...(notBefore === undefined ? {} : { not_before: notBefore }),
    ...(attempts === undefined ? {} : { attempts }),
  };
  return { type, tags, ttlSeconds, bodyJson, parents, schedule };
}

function parseBody({ bodyJson }: CurrentObject): unknown {
  try {
    return parseExactJson(bodyJson);
  } catch (cause) {
    throw new Error('stored body is not valid JSON', { cause });
  }
}

function documentOf({ type, tags, ttlSeconds, schedule }: CurrentObject, body: unknown): JsonObject {
  const copied: JsonObject = {};
  for (const key of Object.keys(tags)) setMember(copied, key, tags[key]);
  const lifetime = ttlSeconds === undefined ? {} : { ttl_seconds: ttlSeconds };
  return { type, body, tags: copied, ...lifetime, ...schedule };
}

function merged(current: CurrentObject, patch: unknown): Changed {
  const touchesBody = isJsonObject(patch) && Object.hasOwn(patch, 'body');
  const body: unknown = touchesBody ? parseBody(current) : new UntouchedBody(current.bodyJson);
  return { kind: 'changed', document: mergePatch(documentOf(current, body), patch) };
}

function patched(
  current: CurrentObject,
  patch: unknown,
  commitSeq: CommitSeq,
  effort: PatchEffort | undefined,
): Changed {
  const parsed = parseJsonPatch(patch);
  if (parsed.kind === 'malformed') {
    const { error } = parsed;
    return refused('invalid_request', `${error.field}: ${error.reason}`, { errors: [error] });
  }
  const result = applyJsonPatch(documentOf(current, parseBody(current)), parsed.operations, effort);
  switch (result.kind) {
    case 'patched':
      return { kind: 'changed', document: result.value };
    case 'test_failed':
      return refused('precondition_failed', `the test in operation [${result.at}] failed`, {
        current_commit_seq: commitSeq,
      });
    case 'inapplicable':
      return refused('conflict', `operation [${result.at}] cannot be applied: ${result.reason}`, {
        current_commit_seq: commitSeq,
      });
  }
}

/** Validates the patched object by the rules of a put. Missing and null fields get their defaults, as in a put. */
function validate(document: unknown, hasSchedule: boolean): FieldError[] {
  if (!isJsonObject(document)) return [{ field: 'body', reason: 'the patched object must be a JSON object' }];
  const errors: FieldError[] = [];
  const check = (field: string, rule: (value: unknown) => string | undefined): void => {
    const value = memberOf(document, field);
    const reason = value === undefined || value === null ? undefined : rule(value);
    if (reason !== undefined) errors.push({ field, reason });
  };
  for (const field of Object.keys(document)) {
    if (MEMBERS.has(field) || (hasSchedule && SCHEDULE_MEMBERS.has(field))) continue;
    const members = hasSchedule
      ? 'type, body, tags, ttl_seconds, not_before or attempts'
      : 'type, body, tags or ttl_seconds';
    errors.push({ field: field.slice(0, 128), reason: `cannot be patched; use ${members}` });
  }
  check('type', typeError);
  check('tags', tagsError);
  check('ttl_seconds', ttlError);
  check('not_before', notBeforeError);
  check('attempts', attemptsError);
  if (nestsDeeperThan(memberOf(document, 'body'), LIMITS.jsonDepth - 1))
    errors.push({ field: 'body', reason: `must not be nested deeper than ${LIMITS.jsonDepth} levels` });
  return errors.slice(0, 20);
}

function nestsDeeperThan(value: unknown, levels: number): boolean {
  if (typeof value !== 'object' || value === null) return false;
  if (value instanceof UntouchedBody || value instanceof JsonNumber) return false;
  if (levels === 0) return true;
  for (const member of Array.isArray(value) ? value : Object.values(value)) {
    if (typeof member === 'object' && nestsDeeperThan(member, levels - 1)) return true;
  }
  return false;
}

interface KeptFields {
  readonly parents: readonly string[];
  readonly schedule: Pick<PutOperation, 'notBeforeMs' | 'attempts'>;
  readonly limitBytes: number;
}

function makePut(
  id: string,
  document: JsonObject,
  { parents, schedule, limitBytes }: KeptFields,
): PatchedObject {
  const body = memberOf(document, 'body') ?? null;
  const bodyJson = body instanceof UntouchedBody ? body.json : stringifyExactJson(body);
  const type = (memberOf(document, 'type') ?? 'object') as string;
  const tags = (memberOf(document, 'tags') ?? {}) as Tags;
  const ttlSeconds = (memberOf(document, 'ttl_seconds') ?? undefined) as number | undefined;
  if (utf8Length(bodyJson) > limitBytes) return tooLarge(limitBytes);
  return { kind: 'patched', put: { op: 'put', id, type, bodyJson, tags, parents, ttlSeconds, ...schedule } };
}

/**
 * Subtracts a lower limit for the length of a value's JSON text from `bytes`; a negative result means that the text
 * is too long. This check runs before serializing, because a thousand copies of a long string take no memory until
 * then.
 */
function bytesLeft(value: unknown, bytes: number): number {
  if (typeof value === 'string') return bytes - value.length - 2;
  if (value instanceof JsonNumber) return bytes - value.text.length;
  if (typeof value !== 'object' || value === null) return bytes - 1;
  let left = bytes - 2;
  if (Array.isArray(value)) {
    for (let at = 0; at < value.length && left >= 0; at++) left = bytesLeft(value[at], left);
    return left;
  }
  for (const key of Object.keys(value)) {
    if (left < 0) break;
    left = bytesLeft(memberOf(value as JsonObject, key), left - key.length - 3);
  }
  return left;
}

function tooLarge(limitBytes: number): Refused {
  const detail = `the patched body would exceed ${limitBytes} bytes`;
  return refused('payload_too_large', detail, { limit_bytes: limitBytes });
}

function refused(code: ErrorCode, detail: string, extras: ErrorExtras): Refused {
  return { kind: 'refused', code, detail, extras };
}
