// The index rows of types and tags. An object can have 65 of them, so they are most of the rows of a large write.
import { ByteReader, ByteWriter } from '#codec';
import { NO_VALUE } from '../store/format';
import { readLabelBytes } from './head-row';
import { tagKey, typeKey } from '../store/keys';
import { equalBytes, keyString } from '../store/key-map';
import type { WriteSet } from '../store/state-reader';

/** Adds or removes the index rows of one version. */
export interface LabelChange {
  readonly ns: number;
  readonly id: Uint8Array;
  readonly labels: Uint8Array;
  readonly isPut: boolean;
  /** The labels of the version on the other side of the change. The rows that both have can stay as they are. */
  readonly other?: Uint8Array | undefined;
}

export function labelKeys({ ns, id, labels, other }: LabelChange): readonly Uint8Array[] {
  const { type, tags } = readLabelBytes(labels);
  const kept = other && readLabelBytes(other);
  const keys = kept && equalBytes(kept.type, type) ? [] : [typeKey(ns, type, id)];
  // Tags are sorted, and mostly keep their places.
  tags.forEach(([key, value], at) => {
    const same = kept?.tags[at];
    if (!same || !equalBytes(same[0], key) || !equalBytes(same[1], value))
      keys.push(tagKey(ns, key, value, id));
  });
  return keys;
}

export function countLabelRows({ labels }: Pick<LabelChange, 'labels'>): number {
  const reader = new ByteReader(labels);
  reader.advance(reader.varint());
  return 1 + reader.varint();
}

/** Encodes {@link WriteSet.labels}. These bytes only pass between the threads of a process. */
export function encodeLabelChanges(changes: readonly LabelChange[]): Uint8Array {
  const writer = new ByteWriter(
    changes.reduce((sum, { id, labels }) => sum + id.length + labels.length + 12, 0),
  );
  for (const { ns, id, labels, isPut } of changes) {
    writer.u32(ns);
    writer.sized(id);
    writer.sized(labels);
    writer.u8(isPut ? 1 : 0);
  }
  return writer.finish();
}

/** Yields the rows of {@link WriteSet.labels} in order; without a value if a row is deleted. A key can occur twice. */
export function* labelRows(
  encoded: Uint8Array,
): Generator<readonly [key: Uint8Array, value: Uint8Array | undefined]> {
  for (const reader = new ByteReader(encoded); reader.remaining > 0;) {
    const change = { ns: reader.u32(), id: reader.sized(), labels: reader.sized(), isPut: reader.u8() === 1 };
    for (const key of labelKeys(change)) yield [key, change.isPut ? NO_VALUE : undefined];
  }
}

/** Returns the same writes with plain rows instead of `labels`. */
export function withLabelRows(writes: WriteSet): WriteSet {
  if (!writes.labels) return writes;
  const all = [
    ...writes.puts,
    ...writes.deletes.map((key) => [key, undefined] as const),
    ...labelRows(writes.labels),
  ];
  const puts: (readonly [Uint8Array, Uint8Array])[] = [];
  const deletes: Uint8Array[] = [];
  for (const [key, value] of new Map(all.map((row) => [keyString(row[0]), row])).values()) {
    if (value) puts.push([key, value]);
    else deletes.push(key);
  }
  return { puts, deletes };
}
