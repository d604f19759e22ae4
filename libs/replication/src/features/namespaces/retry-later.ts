import { StateError } from '#contracts';

/** A pattern or a namespace that has to wait delays no other. */
export function retryLater(error: unknown): void {
  if (!(error instanceof StateError)) throw error;
}
