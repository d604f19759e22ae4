import type { CommitSeq, CopiedVersion, Operation, Tags } from '#contracts';
import { ByteReader } from './byte-reader';
import { CodecError } from './codec-error';
import { type Guards, OperationFlag, OperationKind, PatchFormat } from './command-format';
import { decodeUtf8 } from './utf8';

/** Bytes `start` (inclusive) to `end` (exclusive) of a command. */
export interface Span {
  readonly start: number;
  readonly end: number;
}

/** A put operation. Its strings are not decoded; they are spans of the command's bytes. */
export interface PutView {
  readonly op: 'put';
  readonly ifMatch: number | undefined;
  readonly ifNoneMatch: boolean;
  readonly id: Span;
  readonly type: Span;
  readonly ttlSeconds: number | undefined;
  readonly notBeforeMs: number | undefined;
  readonly attempts: number | undefined;
  readonly copied: CopiedVersion | undefined;
  /** The number of tags, then key and value of each, sorted by the bytes of the keys. See FORMAT.md, "Commands". */
  readonly tags: Span;
  /** The number of parents, then each parent. */
  readonly parents: Span;
  /** The JSON text of the body. */
  readonly body: Span;
  /** From the id to the body: the content section of FORMAT.md. */
  readonly content: Span;
}

export interface DeleteView {
  readonly op: 'delete';
  readonly ifMatch: number | undefined;
  readonly ifNoneMatch: boolean;
  readonly id: Span;
}

export interface PatchView {
  readonly op: 'patch';
  readonly ifMatch: number | undefined;
  readonly ifNoneMatch: boolean;
  readonly id: Span;
  readonly format: 'merge' | 'json';
  readonly limitBytes: number;
  /** The JSON text of the patch. */
  readonly patch: Span;
}

export interface CheckView {
  readonly op: 'check';
  readonly ifMatch: number | undefined;
  readonly ifNoneMatch: boolean;
  readonly id: Span;
}

export type OperationView = PutView | DeleteView | PatchView | CheckView;

export interface WriteView extends Guards {
  readonly kind: 'write';
  readonly tsMs: number;
  readonly ns: string;
  readonly bytes: Uint8Array;
  readonly operations: readonly OperationView[];
  readonly withShortRecord: true | undefined;
}

/** Reads a tags section. The result has no prototype, because a key may be `__proto__`. */
export function readTags(reader: ByteReader): Tags {
  const tags = Object.create(null) as Record<string, string>;
  for (let count = reader.varint(); count > 0; count--) {
    const key = reader.string();
    tags[key] = reader.string();
  }
  return tags;
}

const CONDITION_FLAGS = OperationFlag.ifMatch | OperationFlag.ifNoneMatch;
const PUT_FLAGS = CONDITION_FLAGS | OperationFlag.notBefore | OperationFlag.attempts | OperationFlag.copied;

/** Reads the operations of a write. All views come from one literal, so that they share their optimized code. */
export function writeView(
  reader: ByteReader,
  { tsMs, ns }: Pick<WriteView, 'tsMs' | 'ns'>,
  guards: Guards,
  hasShortRecord: boolean,
): WriteView {
  return {
    kind: 'write',
    tsMs,
    ns,
    bytes: reader.bytes,
    operations: viewOperations(reader),
    idempotency: guards.idempotency,
    fence: guards.fence,
    budgetBytes: guards.budgetBytes,
    withCreatedAt: guards.withCreatedAt,
    countsHistory: guards.countsHistory,
    provenance: guards.provenance,
    merge: guards.merge,
    withShortRecord: hasShortRecord || undefined,
  };
}

function viewOperations(reader: ByteReader): readonly OperationView[] {
  const operations: OperationView[] = [];
  for (let count = reader.varint(); count > 0; count--) operations.push(viewOperation(reader));
  return operations;
}

function viewOperation(reader: ByteReader): OperationView {
  const kind = reader.u8();
  const flags = reader.u8();
  const known = kind === OperationKind.put ? PUT_FLAGS : CONDITION_FLAGS;
  const ifMatch = flags & OperationFlag.ifMatch ? reader.varint() : undefined;
  const ifNoneMatch = (flags & OperationFlag.ifNoneMatch) !== 0;
  const notBeforeMs = flags & known & OperationFlag.notBefore ? reader.varint() : undefined;
  const attempts = flags & known & OperationFlag.attempts ? reader.varint() : undefined;
  const copied = flags & known & OperationFlag.copied ? readCopied(reader) : undefined;
  refuseExtensions(flags, flags & OperationFlag.extensions, flags & ~known, reader);
  const contentStart = reader.position;
  const id = skipSized(reader);
  if (kind === OperationKind.delete) return { op: 'delete', ifMatch, ifNoneMatch, id };
  if (kind === OperationKind.check) return { op: 'check', ifMatch, ifNoneMatch, id };
  if (kind === OperationKind.patch) {
    const format = patchFormat(reader.u8());
    const limitBytes = reader.varint();
    return { op: 'patch', ifMatch, ifNoneMatch, id, format, limitBytes, patch: skipSized(reader) };
  }
  if (kind !== OperationKind.put) throw new CodecError(`unknown operation kind ${kind}`);
  const type = skipSized(reader);
  const timeToLive = reader.varint();
  const tags = skipList(reader, 2);
  const parents = skipList(reader, 1);
  const body = skipSized(reader);
  const content = { start: contentStart, end: reader.position };
  const ttlSeconds = timeToLive === 0 ? undefined : timeToLive - 1;
  return {
    op: 'put',
    ifMatch,
    ifNoneMatch,
    notBeforeMs,
    attempts,
    copied,
    id,
    type,
    ttlSeconds,
    tags,
    parents,
    body,
    content,
  };
}

function readCopied(reader: ByteReader): CopiedVersion {
  const next = (): number => reader.varint();
  return { timeMs: next(), createdMs: next(), expiresAtMs: next(), mergeOrder: next() };
}

function patchFormat(number: number): 'merge' | 'json' {
  if (number === PatchFormat.merge) return 'merge';
  if (number === PatchFormat.json) return 'json';
  throw new CodecError(`unknown patch format ${number}`);
}

/**
 * Rejects unknown flags and extensions. They change the meaning of a command, so ignoring them would make replicas of
 * different versions diverge.
 */
export function refuseExtensions(
  flags: number,
  extensions: number,
  unknown: number,
  reader: ByteReader,
): void {
  if (unknown === 0) return;
  if (extensions === 0 || unknown !== extensions)
    throw new CodecError(`unknown flags 0x${flags.toString(16)}`);
  const block = new ByteReader(reader.sized());
  while (block.remaining > 0) throw new CodecError(`unknown extension ${block.varint()}`);
}

function skipSized(reader: ByteReader): Span {
  const length = reader.varint();
  const start = reader.advance(length);
  return { start, end: start + length };
}

function skipList(reader: ByteReader, stringsEach: number): Span {
  const start = reader.position;
  for (let count = reader.varint() * stringsEach; count > 0; count--) reader.advance(reader.varint());
  return { start, end: reader.position };
}

export function decodeOperation(bytes: Uint8Array, view: OperationView): Operation {
  const id = decodeUtf8(bytes, view.id.start, view.id.end);
  const conditions = {
    ...(view.ifMatch === undefined ? {} : { ifMatch: view.ifMatch as CommitSeq }),
    ...(view.ifNoneMatch ? { ifNoneMatch: true } : {}),
  };
  if (view.op === 'delete' || view.op === 'check') return { op: view.op, id, ...conditions };
  if (view.op === 'patch') {
    const { format, limitBytes, patch } = view;
    const patchJson = decodeUtf8(bytes, patch.start, patch.end);
    return { op: 'patch', id, ...conditions, format, patchJson, limitBytes };
  }
  const parents: string[] = [];
  const reader = new ByteReader(bytes, view.parents.start, view.parents.end);
  for (let count = reader.varint(); count > 0; count--) parents.push(reader.string());
  return {
    op: 'put',
    id,
    ...conditions,
    type: decodeUtf8(bytes, view.type.start, view.type.end),
    bodyJson: decodeUtf8(bytes, view.body.start, view.body.end),
    tags: readTags(new ByteReader(bytes, view.tags.start, view.tags.end)),
    ...(view.ttlSeconds === undefined ? {} : { ttlSeconds: view.ttlSeconds }),
    parents,
    ...(view.notBeforeMs === undefined ? {} : { notBeforeMs: view.notBeforeMs }),
    ...(view.attempts === undefined ? {} : { attempts: view.attempts }),
    ...(view.copied && { copied: view.copied }),
  };
}
