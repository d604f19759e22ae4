import { countAbandoned, countRunning } from './free-queues';
import type { RunsCommit } from './runs-commit';

/** The setting `max_running` within one command. The leader has put it into the command, because the log has no settings. */
export class RunningLimit {
  private free: number | undefined;
  private abandoned: number | undefined;

  constructor(
    private readonly commit: RunsCommit,
    private readonly maxRunning: number | undefined,
  ) {}

  /** Returns whether one more run may become `running`, and counts it. */
  admit(): boolean {
    const { commit, maxRunning } = this;
    if (maxRunning === undefined) return true;
    this.free ??= maxRunning - countRunning(commit.state.rows, commit.ns);
    // A run whose worker has died has no place. Counting those reads all running runs, so it waits for the limit.
    if (this.free <= 0 && commit.hasErrorRules)
      this.abandoned ??= countAbandoned(commit.state.rows, commit.ns);
    return this.free-- + (this.abandoned ?? 0) > 0;
  }

  /** The places that remain after the admitted runs; `undefined` if none was counted. */
  get freePlaces(): number | undefined {
    return this.free === undefined ? undefined : Math.max(0, this.free + (this.abandoned ?? 0));
  }
}
