import { decodeUtf8 } from '#codec';
import {
  StateError,
  STREAM_START,
  type StreamAppend,
  streamOffset,
  type StreamPage,
  streamPlace,
} from '#contracts';
import { epochAt, splitMessages, type StoredRun } from '#state-machine';
import { invalidField } from '../../http/errors';
import { type PackedOutput, splitPacked } from './packed-output';

/** The offset of an event, and in an id its place in the stream. */
const POSITION = /^(\d{1,15})(?:\.(\d{1,16})\.(\d{1,15})|(\.end))?$/;

export interface NumberedEvent {
  readonly id: string;
  /** One line. */
  readonly json: string;
}

export function eventsAreGone(): StateError {
  return new StateError(
    'compacted',
    'The events of this run were restored or replaced, so your position may belong to discarded ones. Read them from the start.',
  );
}

/**
 * The position of a reader in the events of a run. The stream doesn't store their offsets, so the id of an event has both its
 * offset and its place. A reader that resumes with an offset alone is counted from the start.
 */
export class EventPosition {
  private offset = 0;
  private epoch = 0;
  private position = 0;
  /** Events up to this offset are skipped. */
  private readonly after: number;
  /** Whether the reader has had the event `end`. */
  readonly hasEnded: boolean;

  constructor(given = '0') {
    const [, offset, epoch, position, end] = POSITION.exec(given) ?? [];
    if (offset === undefined) throw invalidField('after', 'must be the offset or the id of an event');
    this.after = Number(offset);
    this.hasEnded = end !== undefined;
    if (position !== undefined)
      [this.offset, this.epoch, this.position] = [this.after, Number(epoch), Number(position)];
  }

  get id(): string {
    return `${this.offset}.${this.epoch}.${this.position}`;
  }

  /** The offset in the stream from which the next page is read. */
  get from(): string {
    return this.position === 0 ? STREAM_START : streamOffset(this.position, this.epoch);
  }

  /** Whether the next events belong to a successor of the run. */
  isBehind({ eventsEnd }: StoredRun): boolean {
    return this.position >= eventsEnd;
  }

  /** Returns the next events of a run. Throws `compacted` if they may not follow those of the reader. */
  ofPage(
    { data, epochs = [], incarnation, next, isAtEnd }: StreamPage,
    { eventsEnd }: StoredRun,
    mayPack = false,
  ): readonly NumberedEvent[] {
    const created = parseInt(incarnation, 10);
    const replacedFrom = epochs.find(({ epoch }, at) => at > 0 || epoch !== created)?.from ?? Infinity;
    const epochOf = (position: number): number => {
      if (this.offset <= this.after && position > replacedFrom) throw eventsAreGone();
      return epochAt({ epochs }, position);
    };
    const isSkipping = this.offset < this.after;
    const parts =
      mayPack && !isSkipping ? [splitPacked(data, eventsEnd - this.position)] : data.map(splitMessages);
    const events = parts.flatMap((messages) => this.read(messages, epochOf, eventsEnd));
    if (isAtEnd && this.offset < this.after && (streamPlace(next)?.position ?? 0) >= replacedFrom)
      throw eventsAreGone();
    return events;
  }

  /** Returns the events of the newest append; `undefined` if the stream must be read. */
  ofAppend({ data, tail, epoch }: StreamAppend): readonly NumberedEvent[] | undefined {
    const isSameData = epoch === this.epoch || (this.position === 0 && this.after === 0);
    if (isSameData && tail <= this.position) return [];
    return isSameData && tail - data.length === this.position
      ? this.read(splitMessages(data), () => epoch)
      : undefined;
  }

  /** Returns the last event of a finished run, unless the reader has it. */
  end(run: StoredRun): readonly NumberedEvent[] {
    const offset = this.offset + 1;
    const takenBy = run.text('taken_by');
    const taker = takenBy === null ? '' : `,"taken_by":${JSON.stringify(takenBy)}`;
    const data = `{"status":"${run.status}","output":${run.fields.get('output') ?? 'null'},"error":${JSON.stringify(run.text('error'))}${taker}}`;
    return offset > this.after
      ? [{ id: `${offset}.end`, json: `{"type":"end","data":${data},"offset":${offset}}` }]
      : [];
  }

  private read(
    messages: Iterable<Uint8Array | PackedOutput>,
    epochOf: (position: number) => number,
    end = Infinity,
  ): NumberedEvent[] {
    const events: NumberedEvent[] = [];
    for (const message of messages) {
      if (this.position >= end) break;
      this.offset += 'count' in message ? message.count : 1;
      this.position += message.length;
      this.epoch = epochOf(this.position);
      if (this.offset > this.after) events.push({ id: this.id, json: jsonOf(message, this.offset) });
    }
    return events;
  }
}

/** A message that a client has appended directly may have line breaks, or be no event. */
function jsonOf(message: Uint8Array | PackedOutput, offset: number): string {
  if ('lines' in message) return JSON.stringify({ lines: message.lines });
  const json = decodeUtf8(message, 0, message.length - 1).replace(/[\r\n]/g, '');
  const isEvent = /^\{\s*"type"/.test(json);
  return `${isEvent ? json.slice(0, -1) : `{"type":"output","data":${json}`},"offset":${offset}}`;
}
