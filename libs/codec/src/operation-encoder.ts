import type { CopiedVersion, Operation, PutOperation, Tags } from '#contracts';
import { type ByteWriter, sizedLength, varintLength } from './byte-writer';
import { OperationFlag, OperationKind, PatchFormat, stringLength } from './command-format';
import { compareUtf8, utf8Length } from './utf8';

/** An operation with the sizes that were computed to allocate the buffer, and are needed again to write it. */
interface SizedOperation {
  readonly operation: Operation;
  readonly bodyBytes: number;
  readonly tagKeys: readonly string[];
}

export interface SizedOperations {
  readonly operations: readonly SizedOperation[];
  /** Length of the output of {@link writeOperations}. */
  readonly bytes: number;
}

export function sizeOperations(operations: readonly Operation[]): SizedOperations {
  let bytes = varintLength(operations.length);
  const sized: SizedOperation[] = [];
  for (const operation of operations) {
    const tagKeys = operation.op === 'put' ? sortedKeys(operation.tags) : [];
    const bodyBytes = utf8Length(jsonOf(operation));
    sized.push({ operation, bodyBytes, tagKeys });
    bytes += operationLength(operation, bodyBytes, tagKeys);
  }
  return { operations: sized, bytes };
}

export function writeOperations(writer: ByteWriter, { operations }: SizedOperations): void {
  writer.varint(operations.length);
  for (const operation of operations) writeOperation(writer, operation);
}

function operationLength(operation: Operation, bodyBytes: number, tagKeys: readonly string[]): number {
  const { ifMatch } = operation;
  const head = 2 + optionalLength(ifMatch) + stringLength(operation.id);
  switch (operation.op) {
    case 'put': {
      const schedule = optionalLength(operation.notBeforeMs) + optionalLength(operation.attempts);
      const copied = operation.copied
        ? fieldsOf(operation.copied).reduce((sum, one) => sum + varintLength(one), 0)
        : 0;
      return head + schedule + copied + putLength(operation, bodyBytes, tagKeys);
    }
    case 'patch':
      return head + 1 + varintLength(operation.limitBytes) + sizedLength(bodyBytes);
    case 'delete':
    case 'check':
      return head;
  }
}

function fieldsOf({ timeMs, createdMs, expiresAtMs, mergeOrder }: CopiedVersion): readonly number[] {
  return [timeMs, createdMs, expiresAtMs, mergeOrder];
}

function optionalLength(value: number | undefined): number {
  return value === undefined ? 0 : varintLength(value);
}

/** The JSON text of an operation: its body or its patch. */
function jsonOf(operation: Operation): string {
  if (operation.op === 'put') return operation.bodyJson;
  return operation.op === 'patch' ? operation.patchJson : '';
}

function putLength(operation: PutOperation, bodyBytes: number, tagKeys: readonly string[]): number {
  let bytes =
    stringLength(operation.type) + varintLength(timeToLive(operation)) + varintLength(tagKeys.length);
  for (const key of tagKeys) bytes += stringLength(key) + stringLength(operation.tags[key] as string);
  bytes += varintLength(operation.parents.length);
  for (const parent of operation.parents) bytes += stringLength(parent);
  return bytes + sizedLength(bodyBytes);
}

const NO_OPTIONS: Pick<PutOperation, 'notBeforeMs' | 'attempts' | 'copied'> = {};

function writeOperation(writer: ByteWriter, sized: SizedOperation): void {
  const { operation, bodyBytes, tagKeys } = sized;
  const { ifMatch, ifNoneMatch } = operation;
  const { notBeforeMs, attempts, copied } = operation.op === 'put' ? operation : NO_OPTIONS;
  writer.u8(OperationKind[operation.op]);
  writer.u8(
    (ifMatch === undefined ? 0 : OperationFlag.ifMatch) |
      (ifNoneMatch ? OperationFlag.ifNoneMatch : 0) |
      (notBeforeMs === undefined ? 0 : OperationFlag.notBefore) |
      (attempts === undefined ? 0 : OperationFlag.attempts) |
      (copied ? OperationFlag.copied : 0),
  );
  if (ifMatch !== undefined) writer.varint(ifMatch);
  if (notBeforeMs !== undefined) writer.varint(notBeforeMs);
  if (attempts !== undefined) writer.varint(attempts);
  if (copied) for (const field of fieldsOf(copied)) writer.varint(field);
  writer.string(operation.id);
  if (operation.op === 'delete' || operation.op === 'check') return;
  if (operation.op === 'patch') {
    writer.u8(PatchFormat[operation.format]);
    writer.varint(operation.limitBytes);
    writer.string(operation.patchJson, bodyBytes);
    return;
  }
  writer.string(operation.type);
  writer.varint(timeToLive(operation));
  writer.varint(tagKeys.length);
  for (const key of tagKeys) {
    writer.string(key);
    writer.string(operation.tags[key] as string);
  }
  writer.varint(operation.parents.length);
  for (const parent of operation.parents) writer.string(parent);
  writer.string(operation.bodyJson, bodyBytes);
}

/** Returns 0 for an object that never expires. */
function timeToLive(operation: PutOperation): number {
  return operation.ttlSeconds === undefined ? 0 : operation.ttlSeconds + 1;
}

/** Sorts the keys, so that equal content has equal bytes and an equal digest. */
function sortedKeys(tags: Tags): string[] {
  const keys = Object.keys(tags);
  return keys.length > 1 ? keys.sort(compareUtf8) : keys;
}
