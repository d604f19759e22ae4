// The calls of the functions of `once`, for the timeline of their run. They travel with the next report, if they fit.
import { wellFormedJson } from '../../unicode.js';

/** One call of a function. */
export interface Try {
  readonly name: string;
  readonly startMs: number;
}

interface FinishedTry extends Try {
  readonly endMs: number;
  readonly error: string | undefined;
}

/** With three bytes for each character, the tries of a report fit into the rest of the server's allowance. */
const REPORT_CHARACTERS = 16_384;

export class TryLog {
  private readonly running = new Set<Try>();
  private readonly finished: FinishedTry[] = [];
  /** The number of the finished tries that belong to the current report. */
  private taken = 0;
  /** The server has refused that report, so it is repeated without them. */
  private isWithheld = false;

  /** `isAccepted`: the server has timelines. */
  constructor(private readonly isAccepted: boolean) {}

  /** Whether the last `take` has left tries for a later report. */
  get hasRest(): boolean {
    return !this.isWithheld && this.taken < this.finished.length;
  }

  begin(name: string): Try {
    const begun = { name, startMs: performance.now() };
    if (this.isAccepted) this.running.add(begun);
    return begun;
  }

  end(begun: Try, error?: string): void {
    if (this.running.delete(begun))
      this.finished.push({ name: begun.name, startMs: begun.startMs, endMs: performance.now(), error });
  }

  /** No report follows the end of an attempt, so its running functions end with it. */
  endAll(error: string | undefined): void {
    for (const begun of this.running) this.end(begun, error);
  }

  /** Returns the member of the next report, or an empty text. */
  take(): string {
    if (this.isWithheld) return '';
    const nowMs = performance.now();
    const tries: string[] = [];
    let characters = 0;
    for (const { name, startMs, endMs, error } of this.finished) {
      const ms = Math.round(endMs - startMs);
      const json = wellFormedJson({ name, ms, ago_ms: Math.round(nowMs - endMs), error });
      characters += json.length;
      if (characters > REPORT_CHARACTERS) break;
      tries.push(json);
    }
    this.taken = tries.length;
    return tries.length === 0 ? '' : `"tries":[${tries.join(',')}]`;
  }

  /** If the tries were withheld, they have caused the refusal, and are dropped. */
  accepted(): void {
    this.drop();
    this.isWithheld = false;
  }

  /** The server has refused a report that had only tries. */
  drop(): void {
    this.finished.splice(0, this.taken);
  }

  /** The server has refused a single item. Returns whether that must be sent again, because the tries may be the cause. */
  withhold(): boolean {
    this.isWithheld = !this.isWithheld && this.taken > 0;
    return this.isWithheld;
  }
}
