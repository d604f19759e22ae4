/**
 * Gives `work` a signal that aborts with `cancelled`, or after `ms` with an error that has this message. Doesn't use
 * `AbortSignal.any`: Node 20 can collect its timeout signal before that fires.
 */
export async function withDeadline<Result>(
  cancelled: AbortSignal | undefined,
  { ms, message }: { readonly ms: number; readonly message: string },
  work: (signal: AbortSignal) => Promise<Result>,
): Promise<Result> {
  cancelled?.throwIfAborted();
  const end = new AbortController();
  const timer = setTimeout(() => end.abort(new Error(message)), ms);
  const cancel = (): void => end.abort(cancelled?.reason);
  cancelled?.addEventListener('abort', cancel);
  try {
    return await work(end.signal);
  } finally {
    clearTimeout(timer);
    cancelled?.removeEventListener('abort', cancel);
  }
}
