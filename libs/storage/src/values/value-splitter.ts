import { crc32 } from 'node:zlib';
import { keyString } from '#state-machine';
import type { Row } from '../derived-scan';
import { largeMembers, type ObjectVersion, versionIn } from './object-version';
import { type Hint, inlineRoomBytes, isPiece, type Piece } from './reference';
import type { Span } from './used-spans';
import type { ValueReader } from './value-reader';

/** Each piece costs a read of its file, so only the largest members get one. */
const MOST_MEMBERS = 8;
/** Scanning nested JSON adds 5% to a put. So after the first misses, only some versions of an object are scanned. */
const SCANS = { firstMisses: 4, period: 8 };
const NO_HINT: Hint = { checksum: 0, misses: 0 };

/** A piece that a file has, or the content of one that must be appended. The rows of a batch share it by identity. */
export interface PlannedPiece {
  readonly existing?: Piece;
  content?: Uint8Array;
}

/** A reference whose pieces may not exist yet. */
export interface Layout {
  readonly hint: Hint;
  readonly parts: readonly (PlannedPiece | Uint8Array)[];
}

export function isPlanned(part: PlannedPiece | Uint8Array): part is PlannedPiece {
  return !ArrayBuffer.isView(part);
}

/**
 * Returns the layout of each row of a batch. A value is one piece, unless it is a version of an object whose large members
 * are likely to stay the same. Each of those is then a piece, and is taken from the previous version if that has it.
 *
 * Invariant: a row only gets an existing piece after all their bytes were compared. So a piece has no byte that one of
 * its rows lacks, and an erasure can treat it as a whole.
 */
export function layoutsOf(reader: ValueReader, rows: readonly Row[]): readonly Layout[] {
  const stored = rows.map((row) => storedLayout(reader, row));
  const versions = rows.map((row, at) => (stored[at] ? undefined : versionIn(...row)));
  const replaced = new Set(versions.map((version) => version?.previousKey && keyString(version.previousKey)));
  const planned = new Map<string, Layout>();
  const layoutAt = (key: Uint8Array): Layout | undefined => {
    const layout = planned.get(keyString(key));
    if (layout) return layout;
    const value = reader.tables.get(key);
    return value && (storedLayout(reader, [key, value]) ?? { hint: NO_HINT, parts: [] });
  };
  return rows.map(([key, value], at) => {
    const version = versions[at];
    if (version === undefined) return stored[at] ?? whole(value, NO_HINT);
    const name = keyString(key);
    const previous = version.previousKey && layoutAt(version.previousKey);
    // Most large objects are written once, and are not scanned. A run always gets further versions.
    const isFirstOfSeveral = previous === undefined && replaced.has(name);
    const mayShare = previous !== undefined || isFirstOfSeveral || version.isRun;
    const layout = mayShare ? versionLayout(reader, value, version, previous) : whole(value, NO_HINT);
    planned.set(name, layout);
    return layout;
  });
}

function storedLayout(reader: ValueReader, row: Row): Layout | undefined {
  const reference = reader.referenceIn(...row);
  if (reference === undefined) return undefined;
  return {
    hint: reference.hint,
    parts: reference.parts.map((part) => (isPiece(part) ? { existing: part } : part)),
  };
}

function whole(value: Uint8Array, hint: Hint): Layout {
  return { hint, parts: [{ content: value }] };
}

function versionLayout(
  reader: ValueReader,
  value: Uint8Array,
  { body, isRun }: ObjectVersion,
  previous: Layout | undefined,
): Layout {
  const before = previous?.hint ?? NO_HINT;
  const missed = (checksum: number): Layout => whole(value, { checksum, misses: (before.misses + 1) % 256 });
  const isScanned = isRun || before.misses < SCANS.firstMisses || before.misses % SCANS.period === 0;
  if (!isScanned) return missed(before.checksum);
  const largestFirst = largeMembers(value, body).toSorted((left, right) => lengthOf(right) - lengthOf(left));
  const [largest] = largestFirst;
  if (largest === undefined) return missed(0);
  const checksum = crc32(value.subarray(...largest));
  const candidates = previous?.parts.filter(isPlanned) ?? [];
  const members = largestFirst.slice(0, MOST_MEMBERS).map((span) => {
    const content = value.subarray(...span);
    return { span, piece: candidates.find((piece) => hasContent(reader, piece, content)) ?? { content } };
  });
  // An object that changes entirely stays whole, which keeps its row small and its reads fast.
  const hasChanged = before.checksum !== 0 && before.checksum !== checksum;
  const isShared = members.some(({ piece }) => candidates.includes(piece));
  if (hasChanged && !isShared && !isRun) return missed(checksum);
  return { hint: { checksum, misses: 0 }, parts: withRest(value, members) };
}

function hasContent(reader: ValueReader, piece: PlannedPiece, content: Uint8Array): boolean {
  const { existing } = piece;
  if (existing?.valueBytes === content.length && !reader.files.corrupt.has(existing.file))
    piece.content ??= reader.contentOf(existing);
  return piece.content?.length === content.length && Buffer.compare(piece.content, content) === 0;
}

/** Adds the bytes around the members. They stay in the row if they fit, because tables compress small rows together. */
function withRest(
  value: Uint8Array,
  members: readonly { readonly span: Span; readonly piece: PlannedPiece }[],
): Layout['parts'] {
  let roomBytes = inlineRoomBytes(2 * members.length + 1);
  const parts: (PlannedPiece | Uint8Array)[] = [];
  const addRest = (content: Uint8Array): void => {
    const fits = content.length <= roomBytes;
    if (fits) roomBytes -= content.length;
    if (content.length > 0) parts.push(fits ? content : { content });
  };
  let position = 0;
  for (const { span, piece } of members.toSorted((left, right) => left.span[0] - right.span[0])) {
    addRest(value.subarray(position, span[0]));
    parts.push(piece);
    position = span[1];
  }
  addRest(value.subarray(position));
  return parts;
}

function lengthOf([start, end]: Span): number {
  return end - start;
}
