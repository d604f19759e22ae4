/**
 * Work that pauses, so that the host can serve other requests before it continues. No scan is open during a pause, and
 * the result doesn't depend on the pauses.
 */
export type Steps<Result> = Generator<void, Result, void>;

/** Work between two pauses, in bytes of objects that are read, parsed or stored. */
export const STEP_BYTES = 524_288;
/** The work of reading or writing one row, in the same unit. */
export const ROW_BYTES = 128;

/** Reading a byte costs much less than parsing or storing it. */
export function readWork(value: Uint8Array | undefined): number {
  return ROW_BYTES + ((value?.length ?? 0) >> 4);
}

export function withoutPauses<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}
