import type { CommitSeq, StreamAppend } from '#contracts';
import type { StreamReader } from '#watch';

/** Returns whether it has dealt with an append, so that the stream need not be read for it. */
export type AppendHandler = (append: StreamAppend) => boolean;

/** Lets a response wait for changes of a stream. */
export class StreamChanges implements StreamReader {
  /** Whether the wait is over, because of its time, the client or the node. */
  isOver = false;
  /** The newest change that a read must see. */
  private newest = 0 as CommitSeq;
  private seen = 0 as CommitSeq;
  private wake: () => void = () => undefined;
  private onAppend: AppendHandler | undefined;

  changed(seq: CommitSeq, append?: StreamAppend): void {
    if (append !== undefined && this.onAppend?.(append) === true) return;
    this.onAppend = undefined;
    this.newest = seq;
    this.wake();
  }

  end(): void {
    this.onAppend = undefined;
    this.isOver = true;
    this.wake();
  }

  /**
   * Resolves after the next change that was not returned yet, or when the wait is over. Until then, `onAppend` gets the
   * appends; those that it handles don't count as changes.
   */
  async next(onAppend?: AppendHandler): Promise<CommitSeq> {
    while (this.newest <= this.seen && !this.isOver) {
      await new Promise<void>((resolve) => {
        this.onAppend = onAppend;
        this.wake = resolve;
      });
    }
    return (this.seen = this.newest);
  }
}
