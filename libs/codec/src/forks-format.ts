import type { ForkCommand, ForkStep, MergedStreams, MergeMark, NamespaceOrigin } from '#contracts';
import type { ByteReader } from './byte-reader';
import type { ByteWriter } from './byte-writer';
import { CodecError } from './codec-error';
import { readStreams, writeStreams } from './streams-format';

/** The codes of FORMAT.md, "Forks". */
const ForkAction = {
  link: 1,
  begin: 2,
  add: 3,
  finish: 4,
  recordingFinish: 5,
  key: 6,
  discard: 7,
  unlink: 8,
} as const;
const Stored = { nothing: 0, key: 1, result: 2 } as const;

export function writeFork(writer: ByteWriter, { ns, step, entries }: ForkCommand): void {
  writer.string(ns);
  const isRecording = step.action === 'finish' && step.keepsRecords;
  writer.u8(isRecording ? ForkAction.recordingFinish : ForkAction[step.action]);
  if ('draft' in step) {
    writer.u32(step.draft.number);
    writer.string(step.draft.id);
  }
  if (step.action === 'link' || step.action === 'unlink') {
    writer.string(step.fork);
  } else if (step.action === 'begin') {
    writer.string(step.id);
    writer.string(step.source.ns);
    writer.varint(step.source.seq);
    writer.varint(step.indexes.length);
    for (const path of step.indexes) writer.string(path);
  } else if (step.action === 'add') {
    writer.varint(step.piece);
  } else if (step.action === 'key') {
    writer.string(step.key);
    writer.string(step.fingerprint);
    writeStored(writer, step.stores);
  } else if (step.action === 'finish') {
    writer.string(step.request);
    writer.varint(step.replacedSeq);
  }
  writer.varint(entries.length);
  for (const entry of entries) writer.sized(entry);
}

export function readFork(reader: ByteReader): ForkCommand {
  return {
    kind: 'fork',
    ns: reader.string(),
    step: readStep(reader),
    entries: readList(reader, () => reader.sized()),
  };
}

function readStep(reader: ByteReader): ForkStep {
  const action = reader.u8();
  if (action === ForkAction.link) return { action: 'link', fork: reader.string() };
  if (action === ForkAction.unlink) return { action: 'unlink', fork: reader.string() };
  if (action === ForkAction.begin) {
    const id = reader.string();
    const source = { ns: reader.string(), seq: reader.varint() };
    return { action: 'begin', id, source, indexes: readList(reader, () => reader.string()) };
  }
  if (action === ForkAction.key)
    return { action: 'key', key: reader.string(), fingerprint: reader.string(), stores: readStored(reader) };
  const draft = { number: reader.u32(), id: reader.string() };
  if (action === ForkAction.add) return { action: 'add', draft, piece: reader.varint() };
  if (action === ForkAction.discard) return { action: 'discard', draft };
  if (action !== ForkAction.finish && action !== ForkAction.recordingFinish)
    throw new CodecError(`unknown fork action ${action}`);
  const finish = { action: 'finish', draft, request: reader.string(), replacedSeq: reader.varint() } as const;
  return action === ForkAction.finish ? finish : { ...finish, keepsRecords: true };
}

function writeStored(writer: ByteWriter, stores: 'key' | NamespaceOrigin | undefined): void {
  if (typeof stores !== 'object') return writer.u8(stores ? Stored.key : Stored.nothing);
  const { source, seq, copied, request } = stores;
  writer.u8(Stored.result);
  writer.string(source.ns);
  for (const value of [source.seq, seq, copied.objects, copied.streams, copied.bytes]) writer.varint(value);
  writer.string(request);
}

function readStored(reader: ByteReader): 'key' | NamespaceOrigin | undefined {
  const kind = reader.u8();
  if (kind === Stored.nothing) return undefined;
  if (kind === Stored.key) return 'key';
  if (kind !== Stored.result) throw new CodecError(`unknown record ${kind} of a fork`);
  const next = (): number => reader.varint();
  return {
    source: { ns: reader.string(), seq: next() },
    seq: next(),
    copied: { objects: next(), streams: next(), bytes: next() },
    request: reader.string(),
  };
}

function readList<Item>(reader: ByteReader, readItem: () => Item): Item[] {
  const items: Item[] = [];
  for (let count = reader.varint(); count > 0; count--) items.push(readItem());
  return items;
}

export function writeMergeMark(writer: ByteWriter, { link, seq, counts }: MergeMark): void {
  writer.string(link.ns);
  const { added, changed, removed, conflicts } = counts;
  for (const value of [link.mergedSeq, seq, added, changed, removed, conflicts]) writer.varint(value);
}

export function readMergeMark(reader: ByteReader): MergeMark {
  const next = (): number => reader.varint();
  return {
    link: { ns: reader.string(), mergedSeq: next() },
    seq: next(),
    counts: { added: next(), changed: next(), removed: next(), conflicts: next() },
  };
}

export function writeMergedStreams(writer: ByteWriter, { compared, operations }: MergedStreams): void {
  writer.varint(compared.length);
  for (const { id, incarnation, tail, isClosed } of compared) {
    writer.string(id);
    writer.string(incarnation);
    writer.varint(tail);
    writer.u8(Number(isClosed));
  }
  writeStreams(writer, { kind: 'streams', ns: '', operations });
}

export function readMergedStreams(reader: ByteReader): MergedStreams {
  const compared = readList(reader, () => ({
    id: reader.string(),
    incarnation: reader.string(),
    tail: reader.varint(),
    isClosed: reader.u8() !== 0,
  }));
  return { compared, operations: readStreams(reader).operations };
}
