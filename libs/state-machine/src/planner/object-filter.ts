import { ByteReader, compareBytes, compareUtf8, encodeUtf8, prefixEnd } from '#codec';
import { type IdRange, LIMITS, type Tags } from '#contracts';
import type { LabelBytes } from '../rows/head-row';
import { joinKey, keyAfter } from '../store/keys';
import type { KeyRange } from '../store/state-reader';

/** Selects objects. All given conditions must hold. */
export interface ObjectConditions {
  readonly prefix?: string;
  readonly ids?: IdRange;
  readonly type?: string;
  readonly tags?: Tags;
}

/** Conditions as bytes, so that rows can be compared without decoding them. */
export class ObjectFilter {
  /** The ids that the conditions allow: from `first` (inclusive) to `end` (exclusive, `undefined` for no bound). */
  readonly first: Uint8Array;
  readonly end: Uint8Array | undefined;
  readonly type: Uint8Array | undefined;
  /** Sorted by the bytes of their keys, as in rows. */
  readonly tags: LabelBytes['tags'];

  constructor(conditions: ObjectConditions) {
    const { prefix, ids, type, tags } = conditions;
    this.first = bytesOf(prefix ?? '');
    this.end = prefix ? prefixEnd(this.first) : undefined;
    if (ids !== undefined) {
      for (const first of [ids.gte, successor(ids.gt)])
        if (first !== undefined) this.first = greatest(this.first, bytesOf(first));
      for (const end of [ids.lt, successor(ids.lte)])
        if (end !== undefined) this.end = least(bytesOf(end), this.end);
    }
    this.type = type === undefined ? undefined : bytesOf(type);
    this.tags =
      tags === undefined
        ? []
        : Object.entries(tags)
            .sort(([left], [right]) => compareUtf8(left, right))
            .map(([key, value]) => [encodeUtf8(key), encodeUtf8(value)] as const);
  }

  /** Whether the conditions exclude some ids. */
  get limitsIds(): boolean {
    return this.first.length > 0 || this.end !== undefined;
  }

  matchesId(id: Uint8Array): boolean {
    return compareBytes(id, this.first) >= 0 && (this.end === undefined || compareBytes(id, this.end) < 0);
  }

  /**
   * Returns the range of keys that consist of `prefix` and an allowed id; only ids behind `after`, if it is given. The
   * range is empty if its bounds contradict each other.
   */
  keys(prefix: Uint8Array, after?: Uint8Array, reverse = false): KeyRange {
    const first = joinKey(prefix, this.first);
    const end = this.end === undefined ? prefixEnd(prefix) : joinKey(prefix, this.end);
    if (after === undefined) return { gte: first, lt: end, reverse };
    if (reverse) return { gte: first, lt: least(end, joinKey(prefix, after)), reverse };
    const next = keyAfter(prefix, after);
    return { gte: compareBytes(next, first) < 0 ? first : next, lt: end };
  }

  /** `labels` have the encoding of `HeadRow.labels`. */
  matchesLabels(labels: Uint8Array): boolean {
    if (this.type === undefined && this.tags.length === 0) return true;
    const reader = new ByteReader(labels);
    const type = reader.sized();
    if (this.type !== undefined && compareBytes(type, this.type) !== 0) return false;
    let wanted = 0;
    for (let count = reader.varint(); count > 0; count--) {
      const tag = this.tags[wanted];
      if (!tag) return true;
      const key = reader.sized();
      const value = reader.sized();
      if (compareBytes(key, tag[0]) !== 0) continue;
      if (compareBytes(value, tag[1]) !== 0) return false;
      wanted++;
    }
    return wanted === this.tags.length;
  }
}

/**
 * Cuts text that is longer than any id or type. The rest makes no difference to a comparison with them, and stores
 * limit the length of keys.
 */
function bytesOf(text: string): Uint8Array {
  const bytes = encodeUtf8(text);
  return bytes.length > LIMITS.idBytes ? bytes.subarray(0, LIMITS.idBytes + 1) : bytes;
}

/** Returns the text that follows `text` directly in the order of bytes. */
function successor(text: string | undefined): string | undefined {
  return text === undefined ? undefined : `${text}\0`;
}

function least(left: Uint8Array, right: Uint8Array | undefined): Uint8Array {
  return right === undefined || compareBytes(left, right) < 0 ? left : right;
}

function greatest(left: Uint8Array, right: Uint8Array): Uint8Array {
  return compareBytes(left, right) > 0 ? left : right;
}
