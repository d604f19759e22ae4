import type { ChangeBatch, CommitSeq, StreamAppend } from '#contracts';
import type { WatchEndReason } from './types';

/** A client that waits for a stream. It can read the stream again when it is woken. */
export interface StreamReader {
  /** The stream may have changed at this commit position. If there is an `append`, that is the whole change. */
  changed(seq: CommitSeq, append?: StreamAppend): void;
  /** The node no longer follows the namespace. */
  end(reason: WatchEndReason): void;
}

/** The clients that wait for streams of one namespace, or for all changes of its objects (`undefined`). */
export class StreamReaders {
  private readonly readers = new Map<string | undefined, Set<StreamReader>>();

  get isEmpty(): boolean {
    return this.readers.size === 0;
  }

  add(stream: string | undefined, reader: StreamReader): void {
    const readers = this.readers.get(stream) ?? new Set();
    this.readers.set(stream, readers.add(reader));
  }

  remove(stream: string | undefined, reader: StreamReader): void {
    const readers = this.readers.get(stream);
    readers?.delete(reader);
    if (readers?.size === 0) this.readers.delete(stream);
  }

  wake({ streams = [], events, appends, commitSeq }: ChangeBatch): void {
    if (this.isEmpty) return;
    for (const stream of streams.length > 0 && events.length === 0 ? streams : [...streams, undefined]) {
      const append = stream === undefined ? undefined : appends?.get(stream);
      for (const reader of this.readers.get(stream) ?? []) reader.changed(commitSeq, append);
    }
  }

  /** Changes up to a position are unknown: every reader must look. */
  wakeAll(position: CommitSeq): void {
    for (const readers of this.readers.values()) for (const reader of readers) reader.changed(position);
  }

  end(reason: WatchEndReason): void {
    for (const readers of [...this.readers.values()]) for (const reader of [...readers]) reader.end(reason);
  }
}
