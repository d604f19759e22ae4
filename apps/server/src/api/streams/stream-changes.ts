import { isUtf8 } from 'node:buffer';
import { type CommitSeq, type StreamAppend, streamOffset, type StreamPage } from '#contracts';
import type { StreamReader } from '#watch';

/** Limits for the appends that a reader keeps. Beyond them, it reads the stream instead. */
const KEPT_APPENDS = 32;
const KEPT_BYTES = 8_192;
const CARRIAGE_RETURN = 0x0d;

/** Lets a response wait for changes of a stream. */
export class StreamChanges implements StreamReader {
  /** The newest change: a read must see it. */
  newest = 0 as CommitSeq;
  /** Whether the wait is over, because of its time, the client or the node. */
  isOver = false;
  private seen = 0 as CommitSeq;
  private wake: () => void = () => undefined;
  /** The changes since the last `pageAfter`; `undefined` unless all are small appends. */
  private appends: StreamAppend[] | undefined = [];
  private appendedBytes = 0;

  changed(seq: CommitSeq, append?: StreamAppend): void {
    this.newest = seq;
    this.appendedBytes += append?.data.length ?? Infinity;
    if (append === undefined || this.appendedBytes > KEPT_BYTES || this.appends?.length === KEPT_APPENDS)
      this.appends = undefined;
    // The data is a view of a log entry, which a slow client must not keep in memory.
    else this.appends?.push({ data: Buffer.from(append.data), tail: append.tail, epoch: append.epoch });
    this.wake();
  }

  end(): void {
    this.isOver = true;
    this.wake();
  }

  /** Resolves after the next change that was not returned yet, or when the wait is over. */
  async next(): Promise<CommitSeq> {
    while (this.newest <= this.seen && !this.isOver) {
      await new Promise<void>((resolve) => {
        this.wake = resolve;
      });
    }
    return (this.seen = this.newest);
  }

  /**
   * Builds the page after `page` from the appends since the last call, which costs a fraction of a read. It has no data if
   * `page` already contains them. Returns `undefined` if the stream must be read.
   */
  pageAfter(page: StreamPage, isText: boolean): StreamPage | undefined {
    const { appends } = this;
    this.appends = [];
    this.appendedBytes = 0;
    // Without data, the page doesn't show whether it ends inside a character or a line break.
    const lastByte = page.data.at(-1)?.at(-1);
    if (appends === undefined || lastByte === undefined) return undefined;
    const data: Uint8Array[] = [];
    let { next } = page;
    for (const append of appends) {
      const { tail, epoch } = append;
      const end = streamOffset(tail, epoch);
      if (end <= page.next) continue;
      if (streamOffset(tail - append.data.length, epoch) !== next || (isText && !isUtf8(append.data)))
        return undefined;
      data.push(append.data);
      next = end;
    }
    const { kind, incarnation, contentType } = page;
    const after = {
      kind,
      incarnation,
      contentType,
      start: page.next,
      next,
      data,
      isAtEnd: true,
      isLast: false,
    };
    return isText && lastByte === CARRIAGE_RETURN ? { followsCarriageReturn: true, ...after } : after;
  }
}
