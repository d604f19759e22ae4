// Splits a serialized channel value into parts, so that a version shares its beginning with the previous one.
import { digest, segment } from './ids.js';

/** MessagePack puts the length of a list first, so the first bytes change with every version. */
const HEAD_BYTES = 8;
/** Sharing fewer bytes saves less than the reference to them costs. */
const MIN_SHARED_BYTES = 256;
/** This many parts of one level are merged, so a value has a logarithmic number of parts. */
const PARTS_PER_LEVEL = 8;
/** The end of a value stays in its checkpoint up to this size, so most steps store no part. */
const TAIL_BYTES = 4_096;

/** The first `used` bytes of a stored object that has `size` bytes, and how often they were merged. */
type Part = readonly [key: string, used: number, size: number, level: number];

/** The description of a channel's value in a checkpoint. */
export interface Layout {
  readonly channel: string;
  readonly version: string;
  readonly type: string;
  readonly head: string;
  readonly parts: readonly Part[];
  /** The number of bytes after the parts, which the checkpoint itself holds. Format 1 has none. */
  readonly tail?: number;
}

export interface Value {
  readonly layout: Layout;
  readonly bytes: Buffer;
}

export const tailOf = ({ layout, bytes }: Value): Buffer => bytes.subarray(bytes.length - (layout.tail ?? 0));

/** Whether its tail is short enough to be repeated in every checkpoint while the value doesn't change. */
export const isSettled = ({ layout }: Value): boolean => (layout.tail ?? 0) <= MIN_SHARED_BYTES;

/** Returns the layout of a new version, and the part that must be stored for it, if any. */
export function split(
  { channel, version, type }: Pick<Layout, 'channel' | 'version' | 'type'>,
  bytes: Buffer,
  previous: Value | undefined,
  settles = false,
): { layout: Layout; part?: { key: string; added: Buffer } } {
  const parts = previous?.layout.parts.length ? sharedParts(previous, bytes) : [];
  const rest = (): Buffer => bytes.subarray(parts.reduce((end, [, used]) => end + used, HEAD_BYTES));
  const head = bytes.toString('base64', 0, HEAD_BYTES);
  const layout = { channel, version, type, head, parts, tail: rest().length };
  if (layout.tail <= TAIL_BYTES && !settles) return { layout };
  let level = 0;
  while (parts.at(1 - PARTS_PER_LEVEL)?.[3] === level) {
    parts.splice(1 - PARTS_PER_LEVEL);
    level++;
  }
  const added = rest();
  // Two branches of a thread can have different values with the same version.
  const key = `${segment(version)}/${digest(added)}`;
  parts.push([key, added.length, added.length, level]);
  return { layout: { ...layout, tail: 0 }, part: { key, added } };
}

/** Rebuilds a value from the content of its parts. */
export function join(layout: Layout, contents: readonly Buffer[], tail: Buffer): Value {
  const used = contents.map((content, at) => content.subarray(0, layout.parts[at]?.[1]));
  return { layout, bytes: Buffer.concat([Buffer.from(layout.head, 'base64'), ...used, tail]) };
}

function sharedParts(previous: Value, bytes: Buffer): Part[] {
  let remaining = commonLength(previous.bytes.subarray(HEAD_BYTES), bytes.subarray(HEAD_BYTES));
  if (remaining < MIN_SHARED_BYTES) return [];
  const parts: Part[] = [];
  for (const [key, before, size, level] of previous.layout.parts) {
    const used = Math.min(before, remaining);
    // A read fetches whole parts. This rule limits it to twice the size of the value.
    if (used * 2 <= size) break;
    parts.push([key, used, size, level]);
    remaining -= used;
  }
  return parts;
}

/** Bisects, because native comparisons are much faster than a loop over the bytes. */
function commonLength(a: Buffer, b: Buffer): number {
  let low = 0;
  let high = Math.min(a.length, b.length);
  while (low < high) {
    const middle = Math.ceil((low + high) / 2);
    if (a.compare(b, low, middle, low, middle) === 0) low = middle;
    else high = middle - 1;
  }
  return low;
}
