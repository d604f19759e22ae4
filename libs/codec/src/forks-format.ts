import type { ForkCommand, ForkStep, MergeMark } from '#contracts';
import type { ByteReader } from './byte-reader';
import type { ByteWriter } from './byte-writer';
import { CodecError } from './codec-error';

/** The codes of FORMAT.md, "Forks". */
const ForkAction = { link: 1, begin: 2, add: 3, finish: 4 } as const;

export function writeFork(writer: ByteWriter, { ns, step, entries }: ForkCommand): void {
  writer.string(ns);
  writer.u8(ForkAction[step.action]);
  if ('draft' in step) {
    writer.u32(step.draft.number);
    writer.string(step.draft.id);
  }
  if (step.action === 'link') {
    writer.string(step.fork);
  } else if (step.action === 'begin') {
    writer.string(step.id);
    writer.string(step.source.ns);
    writer.varint(step.source.seq);
    writer.varint(step.indexes.length);
    for (const path of step.indexes) writer.string(path);
  } else if (step.action === 'add') {
    writer.varint(step.piece);
  } else {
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
  if (action === ForkAction.begin) {
    const id = reader.string();
    const source = { ns: reader.string(), seq: reader.varint() };
    return { action: 'begin', id, source, indexes: readList(reader, () => reader.string()) };
  }
  const draft = { number: reader.u32(), id: reader.string() };
  if (action === ForkAction.add) return { action: 'add', draft, piece: reader.varint() };
  if (action !== ForkAction.finish) throw new CodecError(`unknown fork action ${action}`);
  return { action: 'finish', draft, request: reader.string(), replacedSeq: reader.varint() };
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
