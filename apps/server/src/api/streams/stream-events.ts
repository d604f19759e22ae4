import { isUtf8 } from 'node:buffer';
import {
  isJsonStream,
  isPlainText,
  type StreamAppend,
  streamOffset,
  type StreamPage,
  streamPlace,
} from '#contracts';
import { contentOf, nextCursor } from './stream-responses';

/** A larger append is read in pages, which take turns with other work. */
const PUSHED_BYTES = 8_192;
const CARRIAGE_RETURN = 0x0d;
const LINE_BREAK = /\r\n?|\n/;

export interface StreamEventsOptions {
  readonly contentType: string;
  readonly encoding: 'utf8' | 'base64';
  /** The cursor that the client has sent. */
  readonly cursor: string | undefined;
  /** Gives each event its offset as an id. An `EventSource` resumes there; the protocol's clients use the control events. */
  readonly hasIds?: boolean;
}

/** Encodes a stream as the server-sent events of one reader, and keeps the reader's position. */
export class StreamEvents {
  /** The offset after the last page, until an append follows it. */
  private pageEnd: string | undefined;
  private epoch = 0;
  private position = 0;
  /** `undefined` after a page without data, which doesn't show whether it ends inside a character or a line break. */
  private lastByte: number | undefined;
  private readonly isText: boolean;

  constructor(private readonly options: StreamEventsOptions) {
    this.isText = options.encoding === 'utf8' && isPlainText(options.contentType);
  }

  /** The offset after the last event. */
  get next(): string {
    return this.pageEnd ?? streamOffset(this.position, this.epoch);
  }

  /** Returns the events for a page: its data, if any, and its position. */
  ofPage(page: StreamPage): string {
    // The offsets of a feed have another form.
    const place = streamPlace(page.next);
    this.pageEnd = page.next;
    this.epoch = place?.epoch ?? 0;
    this.position = place?.position ?? 0;
    this.lastByte = place && page.data.at(-1)?.at(-1);
    const position = {
      streamNextOffset: page.next,
      ...(page.isLast ? { streamClosed: true } : { streamCursor: this.cursor() }),
      ...(page.isAtEnd ? { upToDate: true } : {}),
    };
    return (
      this.dataEvent(page.data, page.followsCarriageReturn) + this.controlEvent(JSON.stringify(position))
    );
  }

  /**
   * Returns the events for the newest append, which costs a fraction of a read. They are empty if the reader has its data.
   * Returns `undefined` if the stream must be read.
   */
  ofAppend({ data, tail, epoch }: StreamAppend): string | undefined {
    const { lastByte } = this;
    if (lastByte === undefined) return undefined;
    if (epoch < this.epoch || (epoch === this.epoch && tail <= this.position)) return '';
    const isNext = epoch === this.epoch && tail - data.length === this.position;
    if (!isNext || data.length > PUSHED_BYTES || (this.isText && !isUtf8(data))) return undefined;
    this.pageEnd = undefined;
    this.position = tail;
    this.lastByte = data[data.length - 1];
    const position = `{"streamNextOffset":"${this.next}","streamCursor":"${this.cursor()}","upToDate":true}`;
    return this.dataEvent([data], this.isText && lastByte === CARRIAGE_RETURN) + this.controlEvent(position);
  }

  private cursor(): string {
    return nextCursor(this.options.cursor);
  }

  private dataEvent(data: readonly Uint8Array[], followsCarriageReturn = false): string {
    if (data.length === 0) return '';
    const { contentType, encoding } = this.options;
    let content = contentOf({ contentType, data }).toString(encoding);
    // The carriage return has already ended this line.
    if (followsCarriageReturn && content.startsWith('\n')) content = content.slice(1);
    if (content === '') return '';
    let event = 'event: data\n';
    // A line break would end the field, and could begin an event that the server has not sent. Clients remove one space.
    for (const line of content.split(LINE_BREAK)) event += `data:${line.startsWith(' ') ? ' ' : ''}${line}\n`;
    return event + this.eventEnd();
  }

  private controlEvent(json: string): string {
    return `event: control\ndata:${json}\n${this.eventEnd()}`;
  }

  private eventEnd(): string {
    return this.options.hasIds ? `id:${this.next}\n\n` : '\n';
  }
}

/** Whether events can carry the content as text. Other content is encoded in base64. */
export function isTextStream(contentType: string): boolean {
  return isPlainText(contentType) || isJsonStream(contentType);
}
