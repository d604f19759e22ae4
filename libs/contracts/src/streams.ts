import type { ErrorCode, ErrorExtras } from './errors';
import type { Fence, IdempotencyKey } from './identifiers';

/**
 * Operations on streams of one namespace. Each has its own result: a refused one doesn't affect the others. Leaders
 * combine the operations of many clients in one command.
 */
export interface StreamsCommand {
  readonly kind: 'streams';
  readonly ns: string;
  readonly operations: readonly StreamOperation[];
}

export type StreamOperation = (CreateStream | AppendToStream | DeleteStream | TouchStream) & {
  /** Needs {@link RETRIES_LEVEL}. */
  readonly idempotency?: IdempotencyKey | undefined;
};

/**
 * The command level from which on operations on streams have idempotency keys and epochs, a removal includes streams,
 * and an erasure replaces idempotency keys with their digests.
 */
export const RETRIES_LEVEL = 6;

/** The command level from which on an append can have a fence, and give its stream a time to live. */
export const FENCED_APPENDS_LEVEL = 8;

/** The command level from which on the deletion of a stream can depend on an object. */
export const CONDITIONAL_DELETES_LEVEL = 11;

/** Creates a stream, or confirms that it exists with this configuration. */
export interface CreateStream {
  readonly op: 'create';
  readonly id: string;
  /** Only a fork may omit it, and then has that of its source. */
  readonly contentType?: string | undefined;
  /** The stream expires when it was not used for this long. */
  readonly ttlSeconds?: number | undefined;
  /** The stream expires at this time, in milliseconds since 1970. Excludes `ttlSeconds`. */
  readonly expiresAtMs?: number | undefined;
  readonly isClosed: boolean;
  /** The first content; may be empty. JSON messages each end with a comma. */
  readonly data: Uint8Array;
  readonly fork?: ForkOrigin | undefined;
  /**
   * If present, the stream begins an epoch of its own; see {@link StreamPlace}. The value is the epoch in the client's
   * offset of the fork, or 0. Needs {@link RETRIES_LEVEL}.
   */
  readonly sourceEpoch?: number | undefined;
}

/** The part of another stream that a fork begins with. */
export interface ForkOrigin {
  readonly source: string;
  /** The position at which the fork leaves its source; the end of the source if absent. */
  readonly offset?: number | undefined;
  /** Further messages (JSON) or bytes of the append at `offset` that the fork also has. */
  readonly subOffset: number;
}

/** Appends data, closes a stream, or does both at once. */
export interface AppendToStream {
  readonly op: 'append';
  readonly id: string;
  /** Must match the stream's unless `data` is empty. */
  readonly contentType: string;
  /** As in {@link CreateStream}. */
  readonly data: Uint8Array;
  readonly isLast: boolean;
  /** Must be higher than that of all earlier appends, in bytewise order. */
  readonly seq?: string | undefined;
  readonly producer?: ProducerPosition | undefined;
  /** The lease that must be held. Needs {@link FENCED_APPENDS_LEVEL}. */
  readonly fence?: Fence | undefined;
  /** Replaces the stream's expiry; only with `isLast`. Needs {@link FENCED_APPENDS_LEVEL}. */
  readonly ttlSeconds?: number | undefined;
}

/** Identifies an append among those of its producer, so that a retry has no further effect. */
export interface ProducerPosition {
  readonly id: string;
  /** Increases when the producer restarts. Appends with a lower epoch are refused. */
  readonly epoch: number;
  /** Counts the appends of an epoch, starting at 0. */
  readonly seq: number;
}

export interface DeleteStream {
  readonly op: 'delete';
  readonly id: string;
  /** Needs {@link CONDITIONAL_DELETES_LEVEL}. */
  readonly ifObject?: ObjectCondition | undefined;
}

/** The version that an object of the same namespace must have. */
export interface ObjectCondition {
  readonly id: string;
  /** 0 if the object must not exist. */
  readonly commitSeq: number;
}

/** Records that a stream was read, so that it doesn't expire. */
export interface TouchStream {
  readonly op: 'touch';
  readonly id: string;
}

export type StreamResult =
  | {
      readonly kind: 'stream';
      /** `repeated`: the operation had already been applied, or had no effect. */
      readonly effect: 'created' | 'changed' | 'deleted' | 'repeated';
      readonly contentType: string;
      /** The end of the stream. */
      readonly tail: number;
      /** The epoch of its last byte; absent for 0. */
      readonly epoch?: number;
      /** This is the result of an earlier operation with the same idempotency key. */
      readonly replayed?: true;
      readonly isClosed: boolean;
      /** The producer's highest accepted sequence number. */
      readonly producerSeq?: number;
    }
  | {
      readonly kind: 'refused';
      readonly code: ErrorCode;
      readonly detail: string;
      readonly extras?: ErrorExtras;
      readonly replayed?: true;
    };

/** Reads a stream, with about `maxBytes` of its data from an offset on. */
export interface StreamRequest {
  readonly kind: 'stream';
  readonly ns: string;
  readonly id: string;
  readonly from: string;
  readonly maxBytes: number;
  /**
   * In a text stream, the data begins with the character that the offset divides, and omits a last character whose
   * remaining bytes can still follow.
   */
  readonly wholeCharacters?: boolean;
  /** The page has `epochs`. */
  readonly withEpochs?: boolean;
}

/** A stream's configuration and a part of its data. */
export interface StreamPage {
  readonly kind: 'stream';
  /** Identifies the stream even if another one with the same id existed before. */
  readonly incarnation: string;
  readonly contentType: string;
  readonly ttlSeconds?: number;
  /** Absent if the stream never expires. */
  readonly expiresAtMs?: number;
  /** The offset of the first byte, and the offset after the last. */
  readonly start: string;
  readonly next: string;
  /** The data between these offsets, as it was appended. JSON messages each end with a comma. */
  readonly data: readonly Uint8Array[];
  /** Whether the stream has no more data yet. */
  readonly isAtEnd: boolean;
  /** Whether it will never have more. */
  readonly isLast: boolean;
  /** Reads of whole characters only: the byte before the data is a carriage return. */
  readonly followsCarriageReturn?: true;
  /** In order: the bytes behind the position `from` were appended in this epoch. */
  readonly epochs?: readonly { readonly epoch: number; readonly from: number }[];
  /** Feeds only: the commit position of the namespace's newest change that an erasure has affected. */
  readonly erasedThrough?: number | undefined;
}

/**
 * The content of an offset. A stream begins a new epoch when it is created and when it is restored, because other bytes
 * may have had the same positions before. An epoch is named by a commit position, so it is never used again.
 */
export interface StreamPlace {
  /** The epoch in which the byte before the position was appended; 0 at the beginning, and for data of older releases. */
  readonly epoch: number;
  readonly position: number;
}

/** The offset of a position as clients see it. Offsets sort like the positions. */
export function streamOffset(position: number, epoch = 0): string {
  return `${String(epoch).padStart(16, '0')}_${String(position).padStart(16, '0')}`;
}

/** Reverses {@link streamOffset}; `undefined` if no stream has such an offset. */
export function streamPlace(offset: string): StreamPlace | undefined {
  const [, epoch = NaN, position = NaN] = /^(\d{16})_(\d{16})$/.exec(offset)?.map(Number) ?? [];
  return Number.isSafeInteger(epoch) && Number.isSafeInteger(position) ? { epoch, position } : undefined;
}

/** The media type of a content type, in lower case and without parameters. */
export function mediaTypeOf(contentType: string): string {
  if (contentType === 'application/json') return contentType;
  const end = contentType.indexOf(';');
  return (end === -1 ? contentType : contentType.slice(0, end)).trim().toLowerCase();
}

/** Streams of this type consist of JSON messages, whose boundaries are preserved. */
export function isJsonStream(contentType: string): boolean {
  return mediaTypeOf(contentType) === 'application/json';
}

export function isPlainText(contentType: string): boolean {
  return mediaTypeOf(contentType).startsWith('text/');
}

/** Offsets that clients may send for the beginning and the end of every stream. */
export const STREAM_START = '-1';
export const STREAM_END = 'now';

/** The time that a use of a stream grants. It exceeds the time to live, so that most reads need no write. */
export const streamLifetimeMs = (ttlSeconds: number): number => ttlSeconds * 1_125 + 1_000;
