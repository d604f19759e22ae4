// Turns the marks of a timeline into the items that clients get.
import type { TimelineItem } from '#contracts';
import type { Mark } from '../rows/timeline-rows';
import type { StoredRun } from './stored-run';
import { openWaits, type WaitKind } from './timeline-marks';

type Item = { -readonly [Field in keyof TimelineItem]: TimelineItem[Field] };

/** The name of the sleep between two tries of an effect; see `call: "tries"` in sdks/runs/FORMAT.md. */
const RETRY_SLEEP = /^(.+) \(retry \d+\)$/;

export class TimelineItems {
  private readonly items: Item[] = [];
  /** The waits without an end so far, with the last time at which each was known to be open. */
  private readonly waits = new Map<string, { readonly item: Item; seenMs: number }>();
  private readonly receives = new Map<string | undefined, Item>();
  private readonly tries = new Map<string | undefined, Item>();
  /** For each gap: the number of items before it, and the last time before it. */
  private readonly gaps: { readonly at: number; readonly sinceMs: number }[] = [];
  private lastMs = 0;

  constructor(
    private readonly run: StoredRun,
    private readonly messagesByTake: ReadonlyMap<string, readonly string[]>,
  ) {}

  add(mark: Mark | 'gap'): void {
    if (mark === 'gap') return void this.gaps.push({ at: this.items.length, sinceMs: this.lastMs });
    this.lastMs = mark.endMs;
    this.addMark(mark);
  }

  /** Adds the current part of the open phase. */
  addOpen(part: Mark): void {
    this.addMark(part);
    (this.items.at(-1) as Item).endMs = null;
  }

  inOrder(): readonly TimelineItem[] {
    // The end of any other wait was in a gap.
    const open = new Set(openWaits(this.run).map((wait) => this.waits.get(wait.join(' '))?.item));
    const lost = new Set(
      Array.from(this.waits.values(), ({ item }) => item).filter((item) => !open.has(item)),
    );
    const items = this.items.filter((item) => !lost.has(item));
    items.sort((left, right) => left.startMs - right.startMs || rankOf(left) - rankOf(right));
    for (const { at, sinceMs } of this.gaps) {
      // An attempt is marked at its end, so it can have begun before the gap.
      const later = new Set(this.items.slice(at));
      const next = items.find((item) => later.has(item) && item.startMs >= sinceMs) ?? items.at(-1);
      if (next) next.followsGap = true;
    }
    return items;
  }

  private addMark(mark: Mark): void {
    const { kind, name } = mark;
    switch (kind) {
      case 'attempt':
      case 'backoff':
        return void this.push(kind, mark);
      case 'coarse_attempt':
        return void this.push('attempt', mark, { isCoarse: true });
      case 'coarse_queue':
        return void this.push('queue', mark, { name: this.run.text('agent'), isCoarse: true });
      case 'delay':
      case 'thread_busy':
      case 'no_worker':
      case 'limit':
        return void this.push('queue', mark, { name: this.run.text('agent'), reason: kind });
      case 'try':
        return void this.tries.set(name, this.push('effect', mark));
      case 'result':
        // A worker can send a try ahead of its result.
        return void (this.tries.has(name) || this.push('effect', mark));
      case 'take':
        return this.addTake(mark);
      case 'question':
      case 'sleep':
      case 'receive':
      case 'child':
        return this.beginWait(kind, mark);
      case 'question_end':
      case 'sleep_end':
      case 'receive_end':
      case 'child_end':
        return this.endWait(`${kind.slice(0, -'_end'.length)} ${name}`, mark);
      case 'only_these_waits':
        for (const [key, { seenMs }] of this.waits) if (seenMs < mark.startMs) this.endWait(key, mark);
    }
  }

  private push(type: Item['type'], { name, startMs, endMs, error }: Mark, more?: Partial<Item>): Item {
    const item = { type, name: name ?? null, startMs, endMs, error: error ?? null, ...more };
    this.items.push(item);
    return item;
  }

  private beginWait(kind: WaitKind, mark: Mark): void {
    const { name = '', startMs, link } = mark;
    const key = `${kind} ${name}`;
    const effect = kind === 'sleep' ? RETRY_SLEEP.exec(name)?.[1] : undefined;
    const isBackoff = effect !== undefined && typeof this.tries.get(effect)?.error === 'string';
    const item =
      this.waits.get(key)?.item ??
      this.push(isBackoff ? 'backoff' : kind, mark, {
        name: isBackoff ? effect : name,
        endMs: null,
        run: link,
      });
    this.waits.set(key, { item, seenMs: startMs });
    if (kind === 'receive') this.receives.set(name, item);
  }

  private endWait(key: string, { endMs, error }: Mark): void {
    const item = this.waits.get(key)?.item;
    if (!item) return;
    this.waits.delete(key);
    item.endMs = Math.max(endMs, item.startMs);
    item.error = error ?? null;
  }

  /** A take has the name of the wait that has led to it. Without one, its messages were already there. */
  private addTake(mark: Mark): void {
    const item = this.receives.get(mark.name) ?? this.push('receive', mark);
    item.messages = this.messagesByTake.get(mark.link ?? '') ?? [];
  }
}

/** Within one millisecond, an attempt comes before its effects and waits, although its mark follows theirs. */
function rankOf({ type, name }: Item): number {
  return type === 'queue' || type === 'attempt' || (type === 'backoff' && name === null) ? 0 : 1;
}
