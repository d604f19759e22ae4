import { decodeOperation, decodeUtf8, encodeCommand, encodeUtf8, viewCommand, type WriteView } from '#codec';
import type { OperationResult, StoredResult } from '#contracts';
import { ChangeRow } from '../rows/change-row';
import type { ObjectRowBuilder } from '../rows/object-row';
import { parseTime } from './object-rules';

/** Quotes in later values are escaped, so the last occurrence is the field itself. */
const BEFORE_TAIL = encodeUtf8('","commit_seq":');

const SHORTEST_TAIL = '1,"created_seq":1,"ts":"1970-01-01T00:00:00.000Z"}'.length;

interface Tail {
  readonly commit_seq: number;
  readonly created_seq: number;
  readonly created_at?: string;
  readonly attempts?: number;
  readonly by?: string;
  readonly trace?: string;
  readonly trigger?: string;
  readonly ts: string;
}

/** Returns the results of a write for its idempotency record: objects that were put lose their content. */
export function storedResults(
  { operations, bytes }: WriteView,
  results: readonly OperationResult[],
): readonly OperationResult[] {
  return results.map((result, at) => {
    const operation = operations[at];
    if (result.kind !== 'object' || operation?.op !== 'put') return result;
    const id = decodeUtf8(bytes, operation.id.start, operation.id.end);
    return { kind: 'stored', id, tail: result.json.subarray(startOfTail(result.json)) };
  });
}

function startOfTail(json: Uint8Array): number {
  const { length } = BEFORE_TAIL;
  for (let at = json.length - SHORTEST_TAIL - length; at >= 0; at--) {
    let equal = 0;
    while (equal < length && json[at + equal] === BEFORE_TAIL[equal]) equal++;
    if (equal === length) return at + length;
  }
  throw new Error('stored object without a commit position');
}

/** Reverses {@link storedResults} with the puts of a retry. A result stays as it is if the retry lacks its put. */
export function rebuiltResults(
  retry: WriteView,
  results: readonly OperationResult[],
  builder: ObjectRowBuilder,
): readonly OperationResult[] {
  return results.map((result, at) =>
    result.kind === 'stored' ? (rebuilt(retry, at, result, builder) ?? result) : result,
  );
}

function rebuilt(
  { ns, operations, bytes }: WriteView,
  at: number,
  { id, tail }: StoredResult,
  builder: ObjectRowBuilder,
): OperationResult | undefined {
  const retried = operations[at];
  if (retried?.op !== 'put') return undefined;
  // If the server generates the id, each attempt has another one.
  const command = encodeCommand(
    { kind: 'write', ns, operations: [{ ...decodeOperation(bytes, retried), id }] },
    0,
  );
  const [put] = (viewCommand(command) as WriteView).operations;
  if (put?.op !== 'put') throw new Error('a put was not encoded as a put');
  const fields = JSON.parse(`{"commit_seq":${decodeUtf8(tail)}`) as Tail;
  const tsMs = parseTime(fields.ts) ?? 0;
  const row = builder.build(command, ns, put, {
    commitSeq: fields.commit_seq,
    createdSeq: fields.created_seq,
    createdMs: parseTime(fields.created_at) ?? 0,
    notBeforeMs: put.notBeforeMs ?? 0,
    attempts: fields.attempts ?? 0,
    tsMs,
    expiresAtMs: put.ttlSeconds === undefined ? 0 : tsMs + put.ttlSeconds * 1000,
    provenance: { by: fields.by, trace: fields.trace },
    trigger: fields.trigger,
    prevCommitSeq: 0,
    endedSeq: 0,
    endedOperation: 0,
  });
  return { kind: 'object', json: new ChangeRow(row).json };
}
