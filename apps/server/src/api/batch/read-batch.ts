import { LIMITS, type Operation, type Preconditions, commitSeq } from '#contracts';
import { invalidField, invalidFields } from '../../http/errors';
import { idError } from '../../http/identifiers';
import { readPatch, PUT_FIELD_RULES, putOf } from '../objects/read-object';
import { FastValidator, type FieldRule, NULL_CONDITION } from '../requests/validation';

/** A parsed batch request. */
export interface ReadBatch {
  readonly operations: readonly Operation[];
  /** The operations as the client sent them; the id is empty where the server generated one. */
  readonly requested: readonly Operation[];
}

export const NOT_FOR_BATCHES =
  'does not apply to a batch; set if_match or if_none_match in each operation instead';

const OPS = ['put', 'patch', 'delete', 'check'] as const;
const ETAG = /^(?:W\/)?"?(\d{1,16})"?$/;

const BATCH = new FastValidator({ ops: opsError }, ['ops']);

const CONDITION_RULES: Readonly<Record<string, FieldRule>> = {
  op: () => undefined,
  id: idError,
  if_match: (value) => (seqOf(value) === undefined ? 'must be a commit_seq' : undefined),
  if_none_match: (value) =>
    value === true || value === false || value === '*' ? undefined : 'must be true, false or "*"',
};
const FIELDS = {
  put: new FastValidator({ ...PUT_FIELD_RULES, ...CONDITION_RULES }),
  patch: new FastValidator({ ...CONDITION_RULES, patch: () => undefined }, ['id', 'patch']),
  delete: new FastValidator(CONDITION_RULES, ['id']),
  check: new FastValidator(CONDITION_RULES, ['id']),
} as const;

function opsError(ops: unknown): string | undefined {
  return Array.isArray(ops) && ops.length >= 1 && ops.length <= LIMITS.batchOperations
    ? undefined
    : `must be a list of 1 to ${LIMITS.batchOperations} operations`;
}

/** Parses a batch request. Errors name the JSON path, for instance `ops[3].id`. */
export function readBatch(
  body: unknown,
  source: { readonly makeId: () => string; readonly limitBytes: number },
): ReadBatch {
  const ops = BATCH.read(body)['ops'] as readonly unknown[];
  const requested: Operation[] = [];
  const operations: Operation[] = [];
  const ids = new Map<string, number>();
  ops.forEach((op, at) => {
    const path = `ops[${at}]`;
    const operation = readOperation(op, path, source.limitBytes);
    requested.push(operation);
    operations.push(operation.id === '' ? { ...operation, id: source.makeId() } : operation);
    const same = operation.id === '' ? undefined : ids.get(operation.id);
    if (same !== undefined) throw invalidField(`${path}.id`, `duplicates the id of ops[${same}]`);
    ids.set(operation.id, at);
  });
  return { operations, requested };
}

/** Parses one operation. A put without an id gets an empty one. */
function readOperation(op: unknown, path: string, limitBytes: number): Operation {
  const kind =
    typeof op === 'object' && op !== null && 'op' in op ? OPS.find((name) => name === op.op) : undefined;
  if (kind === undefined) throw invalidField(`${path}.op`, `must be one of ${OPS.join(', ')}`);
  const fields = op as Readonly<Record<string, unknown>>;
  const errors = FIELDS[kind].errors(fields);
  if (errors.length > 0) {
    const located = errors.map(({ field, reason }) => ({ field: `${path}.${field}`, reason }));
    throw invalidFields(located);
  }
  const conditions = conditionsOf(fields, path);
  const id = (fields['id'] as string | null | undefined) ?? '';
  switch (kind) {
    case 'put':
      return putOf(fields, id, conditions);
    case 'patch': {
      const format = Array.isArray(fields['patch']) ? 'json' : 'merge';
      const patchJson = readPatch(format, fields['patch'], `${path}.patch`);
      return { op: 'patch', id, format, patchJson, limitBytes, ...conditions };
    }
    case 'delete':
    case 'check':
      return { op: kind, id, ...conditions };
  }
}

function conditionsOf(fields: Readonly<Record<string, unknown>>, path: string): Preconditions {
  const ifMatch = seqOf(fields['if_match']);
  const wanted = fields['if_none_match'];
  const ifNoneMatch = wanted === true || wanted === '*';
  // A missing version in the client's program must not make a deletion or check unconditional.
  const needsVersion = fields['op'] === 'delete' || fields['op'] === 'check';
  if (needsVersion && fields['if_match'] === null && !ifNoneMatch)
    throw invalidField(`${path}.if_match`, NULL_CONDITION);
  if (ifMatch !== undefined && ifNoneMatch)
    throw invalidField(`${path}.if_none_match`, 'cannot be combined with if_match');
  return {
    ...(ifMatch === undefined ? {} : { ifMatch: commitSeq(ifMatch) }),
    ...(ifNoneMatch ? { ifNoneMatch } : {}),
  };
}

/** Reads a version given as a number or as an ETag. */
function seqOf(value: unknown): number | undefined {
  const number = typeof value === 'string' ? Number(ETAG.exec(value)?.[1] ?? NaN) : value;
  return Number.isSafeInteger(number) && (number as number) >= 0 ? (number as number) : undefined;
}
