/** `silent`: no other writer is active. `unclear`: one may be. `active`: one has uploaded twice during the watch. */
export type Activity = 'silent' | 'unclear' | 'active';

/** A round can begin late, and its checkpoint is stored last. */
const SLACK_MS = 3_000;

/** Concludes from the times of another writer's uploads whether it still runs. */
export class RivalWatch {
  private last: { readonly uploadMs: number; readonly seenMs: number } | undefined;
  private uploads = 0;

  constructor(
    private readonly options: {
      readonly intervalMs: number;
      readonly nowMs: () => number;
      readonly monotonicMs: () => number;
    },
  ) {}

  /** Takes the time of the newest upload that the target shows; 0 if there is none. */
  observe(uploadMs: number): Activity {
    const { intervalMs, nowMs, monotonicMs } = this.options;
    const patienceMs = 2 * intervalMs + SLACK_MS;
    if (this.last === undefined || uploadMs > this.last.uploadMs) {
      if (this.last !== undefined) this.uploads++;
      // The other writer's clock may be wrong, so only the first upload is judged by its own time.
      const ageMs = this.last === undefined ? Math.max(0, nowMs() - uploadMs) : 0;
      this.last = { uploadMs, seenMs: monotonicMs() - ageMs };
    }
    // One upload can be that of a peer which had not yet learned of a new history.
    if (this.uploads > 1) return 'active';
    return monotonicMs() - this.last.seenMs > patienceMs ? 'silent' : 'unclear';
  }
}
