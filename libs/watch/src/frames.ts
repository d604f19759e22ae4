import type { ChangeBatch, CommitSeq, Provenance, ScannedObject, WhereCondition } from '#contracts';
import { readProvenance } from '#state-machine';
import { ComparedObjects, type Delivery } from './filter';
import type { WatchEndReason } from './types';

/**
 * Encodes the frames described in README.md, "Frames". They use the event-stream format of WHATWG with one `data`
 * line each, so a frame must not contain a line feed except at its end. Objects are compact JSON and are copied
 * verbatim.
 */
const encoder = new TextEncoder();
const scratch = new Uint8Array(16_384);
const OBJECT_TAIL = encoder.encode('}\n\n');

export const KEEP_ALIVE_FRAME = encoder.encode(': keep-alive\n\n');

export function bookmarkFrame(ns: string, position: CommitSeq): Uint8Array {
  return encoder.encode(
    `id: ${position}\ndata: {"type":"BOOKMARK","ns":${JSON.stringify(ns)},"commit_seq":${position}}\n\n`,
  );
}

export function overflowFrame(position: CommitSeq, retryAfterMs: number): Uint8Array {
  return encoder.encode(
    `id: ${position}\ndata: {"type":"OVERFLOW","error":"overflow","last_commit":${position},"retry_after_ms":${retryAfterMs}}\n\n`,
  );
}

/** Has no `id:` line, because it doesn't change the position of the stream. */
export function endFrame(reason: WatchEndReason): Uint8Array {
  return encoder.encode(`data: {"type":"END","reason":"${reason}"}\n\n`);
}

/**
 * A frame for an object of the initial state. It has no `id:` line, so that a client starts over if the connection
 * breaks.
 */
export function initialFrame(ns: string, row: ScannedObject): Uint8Array {
  const provenance = readProvenance({ isPut: true, json: row.json });
  return spliceObject(
    `data: {"type":"PUT","ns":${JSON.stringify(ns)},"id":${JSON.stringify(row.id)},"commit_seq":${row.commitSeq},"ts":"${timestamp(row.tsMs)}"${provenanceFields(provenance)},"object":`,
    row.json,
  );
}

const EVENT_TYPES = { put: 'PUT', delete: 'DELETE', leave: 'LEAVE' } as const;

/** The frames of one batch. Each frame is encoded on first use and then shared. */
export class BatchFrames {
  /** The live watchers for which events of the batch were queued. */
  watchers = 0;
  readonly objects: ComparedObjects;
  /** Four slots for each event: as itself and as `LEAVE`, each without and with an `id:` line. */
  private readonly encoded: (Uint8Array | undefined)[] = [];

  constructor(
    readonly batch: ChangeBatch,
    /** When the hub received the batch, on the monotonic clock; negative if it was read from history. */
    readonly receivedMs: number,
    conditions: readonly WhereCondition[],
  ) {
    this.objects = new ComparedObjects(conditions);
  }

  /** Returns the frame of one event. `withId` is set for the last event of the batch that a watcher receives. */
  frame(index: number, delivery: Delivery, withId: boolean): Uint8Array {
    const slot = 4 * index + (delivery === 'leave' ? 2 : 0) + (withId ? 1 : 0);
    return (this.encoded[slot] ??= this.encode(index, delivery, withId));
  }

  private encode(index: number, delivery: Delivery, withId: boolean): Uint8Array {
    const { ns, commitSeq, tsMs, events, provenance } = this.batch;
    const event = events[index];
    if (event === undefined) throw new Error(`no event ${index} in the batch at ${commitSeq}`);
    const idLine = withId ? `id: ${commitSeq}\n` : '';
    const type = EVENT_TYPES[delivery];
    const head = `${idLine}data: {"type":"${type}","ns":${JSON.stringify(ns)},"id":${JSON.stringify(event.id)},"commit_seq":${commitSeq},"ts":"${timestamp(tsMs)}"${provenanceFields(provenance)}`;
    if (delivery === 'leave') return encoder.encode(`${head}}\n\n`);
    if (delivery === 'delete') return encoder.encode(`${head},"reason":"${event.reason ?? 'delete'}"}\n\n`);
    if (event.object === undefined) throw new Error(`put event without its object at ${commitSeq}`);
    return spliceObject(`${head},"object":`, event.object);
  }
}

function provenanceFields(provenance: Provenance | undefined): string {
  const by = provenance?.by ? `,"by":${JSON.stringify(provenance.by)}` : '';
  return provenance?.trace ? `${by},"trace":${JSON.stringify(provenance.trace)}` : by;
}

function timestamp(ms: number): string {
  return new Date(ms).toISOString();
}

function spliceObject(head: string, object: Uint8Array): Uint8Array {
  // UTF-8 needs at most three bytes per UTF-16 unit, so every head within the limits fits into the scratch buffer.
  let bytes: Uint8Array;
  if (head.length * 3 <= scratch.length) {
    bytes = scratch.subarray(0, encoder.encodeInto(head, scratch).written);
  } else {
    bytes = encoder.encode(head);
  }
  const frame = new Uint8Array(bytes.length + object.length + OBJECT_TAIL.length);
  frame.set(bytes);
  frame.set(object, bytes.length);
  frame.set(OBJECT_TAIL, bytes.length + object.length);
  return frame;
}
