import { IntersectionType } from '@nestjs/swagger';
import { commitSeq, type Operation, type Preconditions, RUN_IDS, type SendRun } from '#contracts';
import { invalidField } from '../../http/errors';
import { idError } from '../../http/identifiers';
import { validatorOf } from '../../pipeline';
import { PutObjectDto } from '../objects/objects.dto';
import { putOf, readPatch } from '../objects/read-object';
import { ANY_VALUE, Field, NULL_CONDITION, OptionalField } from '../requests/fields';
import { sendOf, SendRunDto } from '../runs/runs.dto';

export const OPS = ['put', 'patch', 'delete', 'check', 'send'];
const ETAG = /^(?:W\/)?"?(\d{1,16})"?$/;

class ConditionsDto {
  @Field(ANY_VALUE)
  op!: Operation['op'];

  @OptionalField((value) => (seqOf(value) === undefined ? 'must be a commit_seq' : undefined))
  if_match?: number | string | null;

  @OptionalField((value) =>
    typeof value === 'boolean' || value === '*' ? undefined : 'must be true, false or "*"',
  )
  if_none_match?: boolean | '*' | null;
}

class PutDto extends IntersectionType(PutObjectDto, ConditionsDto) {}

/** A deletion or a check. */
class TargetDto extends ConditionsDto {
  @Field(idError)
  id!: string;
}

class PatchDto extends TargetDto {
  @Field(ANY_VALUE)
  patch!: unknown;
}

class SendDto extends SendRunDto {
  @Field(ANY_VALUE)
  op!: 'send';
}

export type BatchOperation = Operation | ({ readonly op: 'send' } & SendRun);

export const isOfObject = (operation: BatchOperation): operation is Operation => operation.op !== 'send';

/** Parses the operations of a batch. Errors name the JSON path, for instance `ops[3].id`. */
export function readBatch(ops: readonly unknown[], limitBytes: number): readonly BatchOperation[] {
  const ids = new Map<string, number>();
  return ops.map((op, at) => {
    const operation = readOperation(op, `ops[${at}]`, limitBytes);
    const id = isOfObject(operation) ? operation.id : RUN_IDS.run + operation.id;
    const same = id === '' ? undefined : ids.get(id);
    if (same !== undefined) throw invalidField(`ops[${at}].id`, `duplicates the id of ops[${same}]`);
    ids.set(id, at);
    return operation;
  });
}

/** A put without an id gets an empty one. */
function readOperation(given: unknown, path: string, limitBytes: number): BatchOperation {
  const op = (given as { readonly op?: unknown } | null)?.op;
  if (op === 'send') return { op, ...sendOf(validatorOf(SendDto).read(given, path), `${path}.`) };
  if (op === 'put') {
    const put = validatorOf(PutDto).read(given, path);
    return putOf(put, put.id ?? '', conditionsOf(put, path));
  }
  if (op === 'patch') {
    const fields = validatorOf(PatchDto).read(given, path);
    const conditions = conditionsOf(fields, path);
    const format = Array.isArray(fields.patch) ? 'json' : 'merge';
    const patchJson = readPatch(format, fields.patch, `${path}.patch`);
    return { op, id: fields.id, format, patchJson, limitBytes, ...conditions };
  }
  if (op !== 'delete' && op !== 'check') throw invalidField(`${path}.op`, `must be one of ${OPS.join(', ')}`);
  const target = validatorOf(TargetDto).read(given, path);
  return { op, id: target.id, ...conditionsOf(target, path) };
}

function conditionsOf(
  { op, if_match: version, if_none_match: wanted }: ConditionsDto,
  path: string,
): Preconditions {
  const ifMatch = seqOf(version);
  const ifNoneMatch = wanted === true || wanted === '*';
  // A missing version in the client's program must not make a deletion or check unconditional.
  if ((op === 'delete' || op === 'check') && version === null && !ifNoneMatch)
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
