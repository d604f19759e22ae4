import type { WatchDropReason, WatchEndReason, WatchHandle, WatchSink } from '#watch';
import type { EventStream } from '../responses/event-stream';

const LINE_FEED = 0x0a;
const ID_LINE = 0x69;
const COMMENT_LINE = 0x3a;

/**
 * The position that each watch of a connection resumes after, as an event id: a digest of the watches, then a number in
 * base 36 for each, which is empty until the watch has a position.
 */
export function encodePositions(digest: string, positions: readonly (number | undefined)[]): string {
  return [digest, ...positions.map((position) => position?.toString(36) ?? '')].join('.');
}

/** Returns `undefined` if the id belongs to other watches. */
export function decodePositions(
  id: string,
  digest: string,
  count: number,
): readonly (number | undefined)[] | undefined {
  const [found, ...parts] = id.split('.');
  if (found !== digest || parts.length !== count || !parts.every((part) => /^[0-9a-z]{0,11}$/.test(part)))
    return undefined;
  const positions = parts.map((part) => (part === '' ? undefined : parseInt(part, 36)));
  return positions.every((position) => (position ?? 0) < Number.MAX_SAFE_INTEGER) ? positions : undefined;
}

/**
 * Many watches in one event stream. Each frame gets the name of its watch as its `event`, and an `id` that resumes all
 * of them. The objects in the frames stay as they were encoded for all watchers. If one watch ends, the stream ends,
 * and the client resumes the others.
 */
export class CombinedStream {
  private readonly handles: (WatchHandle | undefined)[];
  private readonly positions: (number | undefined)[];
  /** Written before all watches are open: at most one chunk for each, because they are paused until then. */
  private held: Uint8Array[] | undefined = [];
  private hasEnded = false;

  constructor(
    private readonly stream: EventStream,
    private readonly digest: string,
    positions: readonly (number | undefined)[],
  ) {
    this.positions = [...positions];
    this.handles = positions.map(() => undefined);
    stream.listen(
      () => this.drained(),
      () => this.close(),
    );
  }

  /** Returns the sink for a watch. */
  sink(index: number, name: string): WatchSink {
    const eventLine = Buffer.from(`event: ${name}\n`);
    return {
      write: (chunk) => this.hasEnded || this.write(this.labelled(chunk, index, eventLine)),
      end: (cause) => this.end(cause),
    };
  }

  opened(index: number, handle: WatchHandle): void {
    this.handles[index] = handle;
    if (this.hasEnded || this.stream.isDisconnected) this.close();
  }

  /** Sends the headers once all watches are open. */
  start(): void {
    const held = this.held ?? [];
    this.held = undefined;
    if (this.hasEnded || this.stream.isDisconnected) return this.close();
    this.stream.open();
    for (const chunk of held) this.stream.write(chunk);
    if (!this.stream.needsDrain) this.drained();
  }

  finish(reason: WatchEndReason): void {
    this.handles[0]?.finish(reason);
  }

  close(): void {
    this.hasEnded = true;
    for (const handle of this.handles) handle?.close();
  }

  private drained(): void {
    for (const handle of this.handles) handle?.drained();
  }

  private write(chunk: Uint8Array): boolean {
    if (this.held === undefined) return this.stream.write(chunk);
    this.held.push(chunk);
    return false;
  }

  private end(cause?: WatchEndReason | WatchDropReason): void {
    if (this.hasEnded) return;
    for (const chunk of this.held ?? []) this.stream.write(chunk);
    this.held = undefined;
    this.close();
    this.stream.end(cause);
  }

  private labelled(chunk: Uint8Array, index: number, eventLine: Buffer): Uint8Array {
    const frames = Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length);
    const parts: Buffer[] = [];
    for (let at = 0; at < frames.length;) {
      const isComment = frames[at] === COMMENT_LINE;
      if (!isComment) parts.push(eventLine);
      if (frames[at] === ID_LINE) {
        const end = frames.indexOf(LINE_FEED, at);
        this.positions[index] = Number(frames.toString('latin1', at + 'id: '.length, end));
        parts.push(Buffer.from(`id: ${encodePositions(this.digest, this.positions)}\n`));
        at = end + 1;
      }
      // The only other line of a frame, and the empty line behind it.
      const end = frames.indexOf(LINE_FEED, at) + 2;
      parts.push(frames.subarray(at, end));
      at = end;
    }
    return Buffer.concat(parts);
  }
}
