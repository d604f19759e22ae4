/** Work of one step, in bytes that are compared or copied. It takes a few milliseconds. */
const STEP_BYTES = 262_144;
const BYTES_PER_MICROSECOND = 128;

/** Counts the work of a task's current step. */
export class Effort {
  bytes = 0;

  /** Whether the step has to end. */
  get isSpent(): boolean {
    return this.bytes >= STEP_BYTES;
  }

  /** Ends the step, and returns its cost for the queue. */
  take(): number {
    const cost = this.bytes / BYTES_PER_MICROSECOND;
    this.bytes = 0;
    return cost;
  }
}
