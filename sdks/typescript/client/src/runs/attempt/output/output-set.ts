// Stored output that a replay has yet to repeat. A finished step takes its events by their offsets, and an `emit` takes one
// by its content, because parallel branches can change the order.
import { parseJson, stringifyJson } from '../../../json.js';
import type { EventLog } from './event-log.js';
import type { OffsetRange } from '../../protocol/routes.js';

/** Equal values have the same text, whatever the order of their members and the notation of their numbers. */
export function canonicalJson(value: unknown): string {
  const sorted = (one: unknown): unknown => {
    if (typeof one !== 'object' || one === null) return one;
    if (Array.isArray(one)) return one.map(sorted);
    const members = Object.entries(one).sort(([a], [b]) => (a < b ? -1 : 1));
    return Object.fromEntries(members.map(([name, member]) => [name, sorted(member)]));
  };
  return stringifyJson(sorted(parseJson(stringifyJson(value))));
}

export class OutputSet {
  /** The events before `nextUnread`, by the canonical JSON of their data. Those that were taken may remain. */
  private readonly byContent = new Map<string, { readonly offsets: number[]; next: number }>();
  private nextUnread = 0;
  /** The lowest offset in the set; -1 if it is empty. */
  private oldest: number;

  /** `flags` has a 1 at the offset of each member. */
  constructor(
    private readonly log: EventLog,
    private readonly flags: Uint8Array = new Uint8Array(),
  ) {
    this.oldest = flags.indexOf(1);
  }

  get isEmpty(): boolean {
    return this.oldest < 0;
  }

  /** Removes the oldest event with this data, and returns its offset. It reads no later event. */
  take(data: unknown): number | undefined {
    if (this.isEmpty) return undefined;
    const json = canonicalJson(data);
    do {
      const same = this.byContent.get(json);
      while (same && same.next < same.offsets.length) {
        const offset = same.offsets[same.next++] as number;
        if (this.takeAll([offset, offset])) return offset;
      }
    } while (this.readUntil(json));
    return undefined;
  }

  /**
   * Removes the events of a range without reading them, and returns their offsets. If a `restart` has voided them, a later
   * attempt has appended a copy, which is usually next in the set.
   */
  takeRange(range: OffsetRange): OffsetRange | undefined {
    if (this.isEmpty) return undefined;
    if (this.takeAll(range)) return range;
    const copy = [this.oldest, this.oldest + range[1] - range[0]] as const;
    return this.log.hasCopyAt(range, this.oldest) && this.takeAll(copy) ? copy : undefined;
  }

  /** Moves the events up to an offset into a new set. */
  split(last: number): OutputSet {
    const earlier = new OutputSet(this.log, this.flags.slice(0, last + 1));
    this.remove([0, last]);
    return earlier;
  }

  private takeAll([first, last]: OffsetRange): boolean {
    for (let offset = first; offset <= last; offset++) if (this.flags[offset] !== 1) return false;
    this.remove([first, last]);
    return true;
  }

  private remove([first, last]: OffsetRange): void {
    this.flags.fill(0, first, last + 1);
    if (!this.isEmpty) this.oldest = this.flags.indexOf(1, this.oldest);
  }

  /** Returns whether it has found this content. */
  private readUntil(wanted: string): boolean {
    while (this.nextUnread < this.flags.length) {
      const offset = this.nextUnread++;
      if (this.flags[offset] !== 1) continue;
      const json = canonicalJson(this.log.at(offset).data);
      const same = this.byContent.get(json) ?? { offsets: [], next: 0 };
      this.byContent.set(json, same);
      same.offsets.push(offset);
      if (json === wanted) return true;
    }
    return false;
  }
}
