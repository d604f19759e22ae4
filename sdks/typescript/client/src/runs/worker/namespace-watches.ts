// The changes of a single namespace: one watch for stops, and one for the outcomes of waits.
import { ApiError } from '../../errors.js';
import type { Namespace } from '../../namespace.js';
import type { StoredObject } from '../../objects.js';
import type { WatchOptions } from '../../watch/options.js';
import {
  type ChangeSource,
  type ChangeSourceParts,
  isNewsFor,
  outcomesFor,
  outcomesOf,
  STOPS,
  turnsFor,
} from './changes.js';
import type { Turn } from './turn.js';
import type { Activity } from './worker-errors.js';

/** The source of changes for the worker of one namespace. */
export class NamespaceWatches implements ChangeSource {
  /** Claims begin after the first event. A claim never returns a run that was stopped before it. */
  isReady = false;
  private listening: Promise<void> | undefined;
  private duringClaim: { readonly object: StoredObject; readonly apply: (turn: Turn) => void }[] | undefined;

  constructor(
    private readonly ns: Namespace,
    private readonly parts: ChangeSourceParts,
    private readonly onReady: () => void,
  ) {}

  async follow(): Promise<void> {
    await this.parts.errors.repeat('stops', () => this.followStops(), this.parts.drained);
    await this.listening;
  }

  /** Without this watch, a run continues only after its suspension. After an error, the next wait starts it again. */
  listen(): void {
    const { errors, drained } = this.parts;
    this.listening ??= errors
      .repeat('outcomes', () => this.followOutcomes(), drained)
      .catch((error: unknown) => {
        this.listening = undefined;
        errors.failed('outcomes', error);
      });
  }

  beginClaim(): void {
    this.duringClaim = [];
  }

  endClaim(turns: readonly Turn[]): void {
    for (const { object, apply } of this.duringClaim ?? [])
      for (const turn of turns) if (isNewsFor(turn, object)) apply(turn);
    this.duringClaim = undefined;
  }

  private async followStops(): Promise<void> {
    for await (const event of this.ns.watch({ ...STOPS, bookmarks: true, ...this.optionsOf('stops') })) {
      if (!this.isReady) this.onReady();
      this.isReady = true;
      if (event.type === 'PUT') this.notify(event.object, (turn) => turn.stop(event.object));
    }
  }

  /** Begins with the stored outcomes, so it can start late and start again. */
  private async followOutcomes(): Promise<void> {
    const filter = outcomesFor(this.parts.listener);
    for await (const event of this.ns.watch({ ...filter, initial: true, ...this.optionsOf('outcomes') })) {
      if (event.type !== 'PUT') continue;
      const outcomes = outcomesOf(event.object);
      this.notify(event.object, (turn) => turn.receive(outcomes));
    }
  }

  private optionsOf(activity: Activity): WatchOptions {
    const { errors, drained } = this.parts;
    return {
      resync: 'continue',
      signal: drained,
      onRetry: (error) => errors.retried(activity, error),
      // A lost connection is no problem if the next one opens.
      onDisconnect: (error) => error instanceof ApiError && errors.hindered(activity, error),
    };
  }

  private notify(object: StoredObject, apply: (turn: Turn) => void): void {
    this.duringClaim?.push({ object, apply });
    for (const turn of turnsFor(this.parts.tenants.get(this.ns.name), object)) apply(turn);
  }
}
