import { ByteReader, ByteWriter, CodecError } from '#codec';
import { groupId, type CommitSeq, type GroupId } from '#contracts';
import type { PagePlace, PortablePage } from '#state-machine';

/**
 * The rows that a request asks for:
 *
 * - `frozen`: all rows of a frozen namespace;
 * - `ahead`: all rows while clients write; from the first request on, the replica records which ones they touch;
 * - `touched`: the rows that were touched since `ahead`, or the previous round, started;
 * - `last`: the same once the namespace is frozen, so that no rows come after them.
 */
export const ROW_STAGES = ['frozen', 'ahead', 'touched', 'last'] as const;
export type RowStage = (typeof ROW_STAGES)[number];

/** Requests a namespace's rows from a replica of the group that it leaves. */
export interface RowRequest {
  readonly group: GroupId;
  readonly ns: string;
  /** The generation that the namespace gets in its new group. */
  readonly generation: number;
  readonly stage: RowStage;
  /** Identifies the copy that `ahead` starts. */
  readonly attempt: number;
  /** Number of the round of touched rows, from 1. A new round contains the rows that were touched before it. */
  readonly round: number;
  /** Number of rows of the round that were already sent. */
  readonly given: number;
  /** The end of the previous page, in the stages `frozen` and `ahead`; `undefined` for the first page. */
  readonly after: PagePlace | undefined;
}

/** A page of rows, and the newest commit position of the group that they come from. */
export interface RowResponse extends PortablePage {
  readonly commitSeq: CommitSeq;
  /** Number of rows that were touched in the meantime, for the next round. */
  readonly waiting: number;
  /** Number of rows of the round that were sent, including this page; 0 if it was the last page. */
  readonly given: number;
}

/** Returns the request for the page behind a response; `undefined` at the end of the stage or round. */
export function followingRequest(request: RowRequest, { next, given }: RowResponse): RowRequest | undefined {
  return next === undefined && given === 0 ? undefined : { ...request, after: next, given };
}

const FROM_START = 0;
const FROM_PLACE = 1;
const FROM_WITHIN = 2;

export function encodeRowRequest(request: RowRequest): Uint8Array {
  const { group, ns, generation, stage, attempt, round, given, after } = request;
  const writer = new ByteWriter(96 + ns.length + (after?.rest.length ?? 0));
  writer.u32(group);
  writer.u64(generation);
  writer.string(ns);
  writer.u8(ROW_STAGES.indexOf(stage));
  writer.u64(attempt);
  writer.u32(round);
  writer.u32(given);
  writePlace(writer, after);
  return writer.finish();
}

export function decodeRowRequest(body: Uint8Array): RowRequest {
  const reader = new ByteReader(body);
  const group = groupId(reader.u32());
  const generation = reader.u64();
  const ns = reader.string();
  const stage = ROW_STAGES[reader.u8()];
  if (stage === undefined) throw new CodecError('a request for rows of an unknown stage');
  const attempt = reader.u64();
  const round = reader.u32();
  const given = reader.u32();
  const after = readPlace(reader);
  reader.expectEnd('a request for rows');
  return { group, generation, ns, stage, attempt, round, given, after };
}

export function encodeRowResponse({ commitSeq, waiting, given, next, rows }: RowResponse): Uint8Array {
  const writer = new ByteWriter(64 + (next?.rest.length ?? 0) + rows.length);
  writer.u64(commitSeq);
  writer.u32(waiting);
  writer.u32(given);
  writePlace(writer, next);
  writer.raw(rows);
  return writer.finish();
}

export function decodeRowResponse(body: Uint8Array): RowResponse {
  const reader = new ByteReader(body);
  const commitSeq = reader.u64() as CommitSeq;
  const waiting = reader.u32();
  const given = reader.u32();
  const next = readPlace(reader);
  return { commitSeq, waiting, given, next, rows: reader.raw(reader.remaining) };
}

function writePlace(writer: ByteWriter, place: PagePlace | undefined): void {
  if (place === undefined) return writer.u8(FROM_START);
  writer.u8(place.from === undefined ? FROM_PLACE : FROM_WITHIN);
  writer.u8(place.table);
  writer.sized(place.rest);
  if (place.from !== undefined) writer.varint(place.from);
}

function readPlace(reader: ByteReader): PagePlace | undefined {
  const kind = reader.u8();
  if (kind === FROM_START) return undefined;
  const place = { table: reader.u8(), rest: reader.sized() };
  return kind === FROM_WITHIN ? { ...place, from: reader.varint() } : place;
}
