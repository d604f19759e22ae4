import {
  ByteReader,
  ByteWriter,
  CodecError,
  decodeClaimRequest,
  decodeReadOutcome,
  decodeReadRequest,
  encodeClaimRequest,
  encodeReadOutcome,
  encodeReadRequest,
} from '#codec';
import { type ClaimRequest, commitSeq, groupId, type GroupId, type ReadRequest } from '#contracts';
import type { Consistency, ReadResponse } from '../protocol/reads';

/** A command that is forwarded to a group's leader. */
export interface ForwardedWrite {
  readonly group: GroupId;
  /** Number of nodes it has passed. The limit ends a loop of two nodes that take each other for the leader. */
  readonly hops: number;
  readonly timeoutMs: number;
  readonly subject?: string | undefined;
  readonly command: Uint8Array;
}

/** Added to the hops of a write, or to the consistency of a read. */
const HAS_SUBJECT = 0x80;

const flagOf = (subject: string | undefined): number => (subject === undefined ? 0 : HAS_SUBJECT);

/** An upper limit. */
const bytesOf = (subject: string | undefined): number => (subject === undefined ? 0 : 2 + 3 * subject.length);

const LONGEST_TIMEOUT_MS = 0xffff_ffff;

/** The time until a deadline can have a fraction, be over, or have no limit. */
function writeTimeout(writer: ByteWriter, timeoutMs: number): void {
  writer.u32(Math.min(Math.max(0, Math.floor(timeoutMs)), LONGEST_TIMEOUT_MS));
}

export function encodeForwardedWrite({
  group,
  hops,
  timeoutMs,
  subject,
  command,
}: ForwardedWrite): Uint8Array {
  const writer = new ByteWriter(9 + bytesOf(subject) + command.length);
  writer.u32(group);
  writer.u8(hops | flagOf(subject));
  writeTimeout(writer, timeoutMs);
  if (subject !== undefined) writer.string(subject);
  writer.raw(command);
  return writer.finish();
}

export function decodeForwardedWrite(body: Uint8Array): ForwardedWrite {
  const reader = new ByteReader(body);
  const group = groupId(reader.u32());
  const hops = reader.u8();
  const timeoutMs = reader.u32();
  const subject = hops & HAS_SUBJECT ? reader.string() : undefined;
  return { group, hops: hops & ~HAS_SUBJECT, timeoutMs, subject, command: reader.raw(reader.remaining) };
}

/** A claim that is forwarded to a group's leader. */
export interface ForwardedClaim {
  readonly group: GroupId;
  /** Number of nodes it has passed, as in {@link ForwardedWrite}. */
  readonly hops: number;
  /** Identifies the claim among those of the sender, which can end it. */
  readonly number: number;
  /** Maximum time for the response, in addition to the claim's own wait. */
  readonly timeoutMs: number;
  readonly claim: ClaimRequest;
}

export function encodeForwardedClaim(forwarded: ForwardedClaim): Uint8Array {
  const claim = encodeClaimRequest(forwarded.claim);
  const writer = new ByteWriter(13 + claim.length);
  writer.u32(forwarded.group);
  writer.u8(forwarded.hops);
  writer.u32(forwarded.number);
  writeTimeout(writer, forwarded.timeoutMs);
  writer.raw(claim);
  return writer.finish();
}

export function decodeForwardedClaim(body: Uint8Array): ForwardedClaim {
  const reader = new ByteReader(body);
  const group = groupId(reader.u32());
  const hops = reader.u8();
  const number = reader.u32();
  const timeoutMs = reader.u32();
  return { group, hops, number, timeoutMs, claim: decodeClaimRequest(reader.raw(reader.remaining)) };
}

/** A read that is forwarded to a node with a replica. */
export interface ForwardedRead {
  readonly group: GroupId;
  readonly timeoutMs: number;
  readonly consistency: Consistency;
  readonly subject?: string | undefined;
  readonly request: ReadRequest;
}

const LINEARIZABLE = 0;
const STALE = 1;
const STALE_FROM_POSITION = 2;

export function encodeForwardedRead(read: ForwardedRead): Uint8Array {
  const { group, timeoutMs, consistency, subject, request } = read;
  const asked = encodeReadRequest(request);
  const writer = new ByteWriter(17 + bytesOf(subject) + asked.length);
  writer.u32(group);
  writeTimeout(writer, timeoutMs);
  if (consistency.kind === 'linearizable') writer.u8(LINEARIZABLE | flagOf(subject));
  else writer.u8((consistency.minSeq === undefined ? STALE : STALE_FROM_POSITION) | flagOf(subject));
  writer.u64(consistency.kind === 'stale' ? (consistency.minSeq ?? 0) : 0);
  if (subject !== undefined) writer.string(subject);
  writer.raw(asked);
  return writer.finish();
}

export function decodeForwardedRead(body: Uint8Array): ForwardedRead {
  const reader = new ByteReader(body);
  const group = groupId(reader.u32());
  const timeoutMs = reader.u32();
  const flagged = reader.u8();
  const kind = flagged & ~HAS_SUBJECT;
  const minSeq = commitSeq(reader.u64());
  const subject = flagged & HAS_SUBJECT ? reader.string() : undefined;
  if (kind > STALE_FROM_POSITION) throw new CodecError(`forwarded read: unknown consistency ${kind}`);
  const consistency: Consistency =
    kind === LINEARIZABLE
      ? { kind: 'linearizable' }
      : { kind: 'stale', minSeq: kind === STALE_FROM_POSITION ? minSeq : undefined };
  return { group, timeoutMs, consistency, subject, request: decodeReadRequest(reader.raw(reader.remaining)) };
}

export function encodeReadResponse({ outcome, commitSeq: position }: ReadResponse): Uint8Array {
  const bytes = encodeReadOutcome(outcome);
  const writer = new ByteWriter(8 + bytes.length);
  writer.u64(position);
  writer.raw(bytes);
  return writer.finish();
}

export function decodeReadResponse(body: Uint8Array): ReadResponse {
  const reader = new ByteReader(body);
  const position = commitSeq(reader.u64());
  return { commitSeq: position, outcome: decodeReadOutcome(reader.raw(reader.remaining)) };
}
