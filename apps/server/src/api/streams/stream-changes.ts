import type { CommitSeq, StreamAppend } from '#contracts';
import type { Engine } from '#replication';
import type { StreamReader } from '#watch';
import { type Authorizer, permittedWaitMs } from '../../auth';
import type { ApiRequest } from '../../pipeline';

/** Returns whether it has dealt with an append, so that the stream need not be read for it. */
export type AppendHandler = (append: StreamAppend) => boolean;

/** Lets a response wait for changes of a stream. */
export class StreamChanges implements StreamReader {
  /** Whether the wait is over, because of its time, the client or the node. */
  isOver = false;
  /** The newest change that a read must see. */
  private newest = 0 as CommitSeq;
  private hasChanged = false;
  private wake: () => void = () => undefined;
  private onAppend: AppendHandler | undefined;

  changed(seq: CommitSeq, append?: StreamAppend): void {
    if (append !== undefined && this.onAppend?.(append) === true) return;
    this.onAppend = undefined;
    this.newest = Math.max(this.newest, seq) as CommitSeq;
    this.hasChanged = true;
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
    while (!this.hasChanged && !this.isOver) {
      await new Promise<void>((resolve) => {
        this.onAppend = onAppend;
        this.wake = resolve;
      });
    }
    this.hasChanged = false;
    return this.newest;
  }
}

/**
 * Follows a stream, or without an id the objects, of a request's namespace. That ends when the client disconnects or loses
 * its permission, the time is over, or the returned function is called.
 */
export async function followStream(
  {
    engine,
    authorizer,
    request,
  }: { readonly engine: Engine; readonly authorizer: Authorizer; readonly request: ApiRequest },
  id: string | undefined,
  changes: StreamChanges,
  forMs: number,
): Promise<() => void> {
  const { access } = request;
  const end = (): void => changes.end();
  authorizer.whileAuthorized(request).addEventListener('abort', end);
  const leave = await engine.followStream(
    { ns: access.ns, stream: id, owner: access.capability?.owner },
    changes,
  );
  const timer = setTimeout(end, permittedWaitMs(access, forMs));
  request.bodySource.whenDropped(end);
  return () => {
    clearTimeout(timer);
    leave();
  };
}
