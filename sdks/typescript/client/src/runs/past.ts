// The results and ended waits of a run's earlier attempts, and how far this attempt has replayed them.
import { type Activity, effectsOf } from './activity.js';
import type { Reports } from './outbox.js';
import type { ClaimedRun, StoredResult } from './routes.js';

export type Kind = NonNullable<StoredResult['kind']> | 'once' | 'question';

/** Names a result or a wait. Names have no line breaks. */
export const placeOf = (kind: Kind, name: string, call?: string): string =>
  call === undefined ? `${kind} ${name}` : `${kind} ${name}\n${call}`;

export class Past {
  readonly results = new Map<string, StoredResult>();
  private readonly unreached = new Set<string>();
  private hasNews = false;
  private hasReportedProgress: boolean;

  constructor(
    private readonly claimed: ClaimedRun,
    private readonly activity: Activity,
    private readonly reports: Reports,
  ) {
    // The first attempt has no failure to forgive.
    this.hasReportedProgress = claimed.run.attempts === 1;
    for (const { id } of claimed.run.answers) this.unreached.add(placeOf('question', id));
  }

  get isReplaying(): boolean {
    return this.unreached.size > 0;
  }

  load(result: StoredResult): void {
    const place = placeOf(result.kind ?? 'once', result.name, result.call);
    this.results.set(place, result);
    if (result.kind !== 'error') this.unreached.add(place);
  }

  reach(place: string): void {
    this.unreached.delete(place);
    for (const { nested } of effectsOf(this.activity.scope)) nested.add(place);
    this.checkProgress();
  }

  /** The attempt has stored a result, or begun a wait. */
  noteNews(): void {
    this.hasNews = true;
    this.checkProgress();
  }

  progress(): void {
    if (this.hasReportedProgress || this.activity.reason) return;
    this.hasReportedProgress = true;
    this.reports.progress();
  }

  /** A handler that names its steps differently in each attempt doesn't progress, or it would be retried indefinitely. */
  private checkProgress(): void {
    if (!this.hasNews || this.hasReportedProgress) return;
    const answers = this.claimed.run.answers.filter(({ id }) => this.unreached.has(placeOf('question', id)));
    if (this.unreached.size === answers.length) this.progress();
  }
}
