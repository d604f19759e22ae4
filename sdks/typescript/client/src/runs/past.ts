// The results and ended waits of a run's earlier attempts, and how far this attempt has replayed them.
import { wait } from '../transport/waiting.js';
import { type Activity, effectsOf } from './activity.js';
import type { Reports } from './outbox.js';
import type { ClaimedRun, StoredResult } from './routes.js';

export type Kind = NonNullable<StoredResult['kind']> | 'once' | 'question';

/** Names a result or a wait. Names have no line breaks. */
export const placeOf = (kind: Kind, name: string, call?: string): string =>
  call === undefined ? `${kind} ${name}` : `${kind} ${name}\n${call}`;

/** A function that has lost a race is held back this much longer than it took. */
const RACE_MARGIN_MS = 1_000;
const POLL_MS = 2;

const { setImmediate = (call: () => void): unknown => setTimeout(call) } = globalThis as {
  readonly setImmediate?: (call: () => void) => unknown;
};

export class Past {
  readonly results = new Map<string, StoredResult>();
  private readonly unreached = new Set<string>();
  private readonly reached = new Set<string>();
  private readonly reachedInOrder: string[] = [];
  private latest = { order: -1, place: '' };
  private readonly turns: { readonly order: number; readonly resolve: () => void }[] = [];
  private hasNews = false;
  private hasReportedProgress: boolean;

  constructor(
    claimed: ClaimedRun,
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

  get reachedCount(): number {
    return this.reachedInOrder.length;
  }

  load(result: StoredResult): void {
    const place = placeOf(result.kind ?? 'once', result.name, result.call);
    this.results.set(place, result);
    if (result.kind === 'error') return;
    this.unreached.add(place);
    if ((result.order ?? 0) >= this.latest.order) this.latest = { order: result.order ?? 0, place };
  }

  reach(place: string): void {
    this.unreached.delete(place);
    if (!this.reached.has(place)) this.reachedInOrder.push(place);
    this.reached.add(place);
    for (const { nested } of effectsOf(this.activity.scope)) nested.add(place);
    this.checkProgress();
  }

  lastReached(from: number, except: ReadonlySet<string>): string | undefined {
    for (let at = this.reachedCount - 1; at >= from; at--)
      if (!except.has(this.reachedInOrder[at] as string)) return this.reachedInOrder[at];
    return undefined;
  }

  /** Resolves when the handler may get a stored outcome. They come in their original order, so a race has the same winner. */
  async turnOf({
    order = 0,
    replay: { after, ms = 0 } = {},
  }: Pick<StoredResult, 'order' | 'replay'>): Promise<void> {
    const { activity, turns } = this;
    activity.replays += 1;
    const isEarly = (): boolean => after !== undefined && !this.reached.has(after);
    const latestMs = performance.now() + ms + RACE_MARGIN_MS;
    while (isEarly() && performance.now() < latestMs && !(activity.ending && turns.length === 0))
      await wait(POLL_MS);
    await new Promise<void>((resolve) => {
      if (turns.push({ order, resolve }) === 1) queueMicrotask(() => this.nextTurn());
    });
    activity.replays -= 1;
    if (isEarly() && activity.ending) await activity.refuse();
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
    if (this.hasNews && !this.unreached.has(this.latest.place)) this.progress();
  }

  /** The handler reacts to each outcome before it gets the next one. */
  private nextTurn(): void {
    this.turns
      .sort((a, b) => b.order - a.order)
      .pop()
      ?.resolve();
    if (this.turns.length > 0) setImmediate(() => this.nextTurn());
  }
}
