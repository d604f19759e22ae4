import { TimeoutError } from '../errors.js';
import { reasonOf } from './waiting.js';

/** Ends an attempt after a timeout, with the caller's signal, or on demand. Much cheaper than an `AbortController`. */
export class Deadline {
  /** The error of the attempt, once it has ended early. */
  reason: Error | undefined;
  /** Set by the carrier, to cancel its request. */
  onEnd: ((reason: Error) => void) | undefined;
  private readonly timer: ReturnType<typeof setTimeout>;
  private readonly onAbort = (): void => this.signal && this.end(reasonOf(this.signal));

  constructor(
    url: string,
    timeoutMs: number,
    private readonly signal: AbortSignal | undefined,
  ) {
    this.timer = setTimeout(
      () => this.end(new TimeoutError(`no response from ${url} within ${timeoutMs} ms`)),
      timeoutMs,
    );
    if (signal?.aborted) this.onAbort();
    signal?.addEventListener('abort', this.onAbort, { once: true });
  }

  /** Stops the timer. The signal still ends a stream. */
  clear({ isStreaming }: { readonly isStreaming: boolean }): void {
    clearTimeout(this.timer);
    if (!isStreaming) this.signal?.removeEventListener('abort', this.onAbort);
  }

  end(reason: Error): void {
    this.reason ??= reason;
    this.onEnd?.(reason);
  }
}
