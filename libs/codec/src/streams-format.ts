import type { ForkOrigin, ProducerPosition, StreamOperation, StreamsCommand } from '#contracts';
import type { ByteReader } from './byte-reader';
import type { ByteWriter } from './byte-writer';
import { CodecError } from './codec-error';

/** The operations of FORMAT.md, "Operations on streams". */
const Kind = { create: 1, append: 2, delete: 3, touch: 4, conditionalDelete: 5 } as const;
/** Added to the kind if an idempotency key follows the id. */
const WITH_KEY = 0x80;
/** Flags of a create. */
const CreateFlag = {
  closed: 1,
  contentType: 2,
  ttl: 4,
  expiry: 8,
  fork: 16,
  forkOffset: 32,
  epoch: 64,
} as const;
/** Flags of an append. */
const AppendFlag = { last: 1, seq: 2, producer: 4, fence: 8, ttl: 16 } as const;

/** Room for the fields of an operation besides its data. Operations that need more make the writer copy. */
export const FIELD_BYTES = 160;

/** Estimated length of the output of {@link writeStreams}. */
export function streamsLength({ ns, operations }: StreamsCommand): number {
  let bytes = ns.length + 16;
  for (const operation of operations)
    bytes += FIELD_BYTES + ('data' in operation ? operation.data.length : 0);
  return bytes;
}

export function writeStreams(writer: ByteWriter, { ns, operations }: StreamsCommand): void {
  writer.string(ns);
  writer.varint(operations.length);
  for (const operation of operations) {
    const { idempotency } = operation;
    const ifObject = operation.op === 'delete' ? operation.ifObject : undefined;
    writer.u8((ifObject ? Kind.conditionalDelete : Kind[operation.op]) | (idempotency ? WITH_KEY : 0));
    writer.string(operation.id);
    if (idempotency) {
      writer.string(idempotency.key);
      writer.string(idempotency.fingerprint);
    }
    if (operation.op === 'create') writeCreate(writer, operation);
    else if (operation.op === 'append') writeAppend(writer, operation);
    else if (ifObject) {
      writer.string(ifObject.id);
      writer.varint(ifObject.commitSeq);
    }
  }
}

export function readStreams(reader: ByteReader): StreamsCommand {
  const ns = reader.string();
  const operations: StreamOperation[] = [];
  for (let count = reader.varint(); count > 0; count--) {
    const kind = reader.u8();
    const id = reader.string();
    const idempotency = kind & WITH_KEY ? { key: reader.string(), fingerprint: reader.string() } : undefined;
    const operation = readOperation(reader, kind & ~WITH_KEY, id);
    operations.push(idempotency ? { idempotency, ...operation } : operation);
  }
  return { kind: 'streams', ns, operations };
}

function readOperation(reader: ByteReader, kind: number, id: string): StreamOperation {
  if (kind === Kind.create) return readCreate(reader, id);
  if (kind === Kind.append) return readAppend(reader, id);
  if (kind === Kind.delete) return { op: 'delete', id };
  if (kind === Kind.conditionalDelete)
    return { op: 'delete', id, ifObject: { id: reader.string(), commitSeq: reader.varint() } };
  if (kind === Kind.touch) return { op: 'touch', id };
  throw new CodecError(`unknown operation ${kind} on a stream`);
}

type Operation<Name extends StreamOperation['op']> = Extract<StreamOperation, { op: Name }>;

function writeCreate(writer: ByteWriter, operation: Operation<'create'>): void {
  const { contentType, ttlSeconds, expiresAtMs, isClosed, data, fork, sourceEpoch } = operation;
  writer.u8(
    (isClosed ? CreateFlag.closed : 0) |
      (contentType === undefined ? 0 : CreateFlag.contentType) |
      (ttlSeconds === undefined ? 0 : CreateFlag.ttl) |
      (expiresAtMs === undefined ? 0 : CreateFlag.expiry) |
      (fork === undefined ? 0 : CreateFlag.fork) |
      (fork?.offset === undefined ? 0 : CreateFlag.forkOffset) |
      (sourceEpoch === undefined ? 0 : CreateFlag.epoch),
  );
  if (contentType !== undefined) writer.string(contentType);
  if (ttlSeconds !== undefined) writer.varint(ttlSeconds);
  if (expiresAtMs !== undefined) writer.varint(expiresAtMs);
  if (fork !== undefined) {
    writer.string(fork.source);
    if (fork.offset !== undefined) writer.varint(fork.offset);
    writer.varint(fork.subOffset);
  }
  if (sourceEpoch !== undefined) writer.varint(sourceEpoch);
  writer.sized(data);
}

function readCreate(reader: ByteReader, id: string): Operation<'create'> {
  const flags = reader.u8();
  refuseUnknown(flags, CreateFlag);
  const contentType = flags & CreateFlag.contentType ? reader.string() : undefined;
  const ttlSeconds = flags & CreateFlag.ttl ? reader.varint() : undefined;
  const expiresAtMs = flags & CreateFlag.expiry ? reader.varint() : undefined;
  let fork: ForkOrigin | undefined;
  if (flags & CreateFlag.fork) {
    const source = reader.string();
    const offset = flags & CreateFlag.forkOffset ? reader.varint() : undefined;
    fork = { source, offset, subOffset: reader.varint() };
  }
  const isClosed = (flags & CreateFlag.closed) !== 0;
  const sourceEpoch = flags & CreateFlag.epoch ? reader.varint() : undefined;
  const data = reader.sized();
  return { op: 'create', id, contentType, ttlSeconds, expiresAtMs, isClosed, data, fork, sourceEpoch };
}

export function writeAppend(writer: ByteWriter, operation: Operation<'append'>): void {
  const { contentType, data, isLast, seq, producer, fence, ttlSeconds } = operation;
  writer.u8(
    (isLast ? AppendFlag.last : 0) |
      (seq === undefined ? 0 : AppendFlag.seq) |
      (producer === undefined ? 0 : AppendFlag.producer) |
      (fence === undefined ? 0 : AppendFlag.fence) |
      (ttlSeconds === undefined ? 0 : AppendFlag.ttl),
  );
  writer.string(contentType);
  if (seq !== undefined) writer.string(seq);
  if (producer !== undefined) {
    writer.string(producer.id);
    writer.varint(producer.epoch);
    writer.varint(producer.seq);
  }
  if (fence !== undefined) {
    writer.string(fence.key);
    writer.varint(fence.token);
  }
  if (ttlSeconds !== undefined) writer.varint(ttlSeconds);
  writer.sized(data);
}

export function readAppend(reader: ByteReader, id: string): Operation<'append'> {
  const flags = reader.u8();
  refuseUnknown(flags, AppendFlag);
  const contentType = reader.string();
  const seq = flags & AppendFlag.seq ? reader.string() : undefined;
  let producer: ProducerPosition | undefined;
  if (flags & AppendFlag.producer)
    producer = { id: reader.string(), epoch: reader.varint(), seq: reader.varint() };
  const fence = flags & AppendFlag.fence ? { key: reader.string(), token: reader.varint() } : undefined;
  const ttlSeconds = flags & AppendFlag.ttl ? reader.varint() : undefined;
  const isLast = (flags & AppendFlag.last) !== 0;
  return { op: 'append', id, contentType, data: reader.sized(), isLast, seq, producer, fence, ttlSeconds };
}

/** Ignoring a flag would make replicas of different releases diverge. */
function refuseUnknown(flags: number, known: Readonly<Record<string, number>>): void {
  const all = Object.values(known).reduce((sum, flag) => sum | flag, 0);
  if ((flags & ~all) !== 0)
    throw new CodecError(`unknown flags 0x${flags.toString(16)} of a stream operation`);
}
