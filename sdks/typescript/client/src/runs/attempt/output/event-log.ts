// The events of all attempts of a run, including those that are not committed yet. A replay rarely reads the output of
// finished steps, so packed output is parsed only on demand.
import type { JournalPage, OffsetRange } from '../../protocol/routes.js';
import type { OutputEvent, RunEvent } from '../../run.js';

export class EventLog {
  /** The stored events that are no output. */
  readonly marks: Exclude<RunEvent, OutputEvent>[] = [];
  /** Each event stays the same object, so that handlers can keep those of `output` in a set. */
  private readonly events: (RunEvent | undefined)[] = [];
  /** The JSON of each stored event, if it was packed. */
  private readonly lines: (string | undefined)[] = [];

  constructor(private readonly parse: (json: string) => unknown) {}

  get count(): number {
    return this.events.length;
  }

  get all(): readonly RunEvent[] {
    return this.slice([1, this.count]);
  }

  load(items: JournalPage['events']): void {
    for (const item of items) {
      if (!('type' in item)) {
        for (const line of item.lines.split('\n')) {
          this.events.push(undefined);
          this.lines.push(line);
        }
      } else {
        this.events.push(item);
        this.lines.push(undefined);
        if (item.type !== 'output') this.marks.push(item);
      }
    }
  }

  at(offset: number): RunEvent {
    const index = offset - 1;
    this.events[index] ??= Object.assign(this.parse(this.lines[index] as string) as RunEvent, { offset });
    return this.events[index];
  }

  slice([first, last]: OffsetRange): readonly RunEvent[] {
    const events: RunEvent[] = [];
    for (let offset = first; offset <= Math.min(last, this.count); offset++) events.push(this.at(offset));
    return events;
  }

  add(message: Omit<RunEvent, 'offset'>): RunEvent {
    const event = { ...message, offset: this.count + 1 } as RunEvent;
    this.events.push(event);
    return event;
  }

  /** The server has refused an event of this attempt. */
  remove({ offset }: RunEvent): void {
    this.events.splice(offset - 1, 1);
    for (const later of this.slice([offset, this.count])) Object.assign(later, { offset: later.offset - 1 });
  }

  /** Whether a range of packed output occurs again from the offset `copy` on. */
  hasCopyAt([first, last]: OffsetRange, copy: number): boolean {
    for (let at = 0; at <= last - first; at++) {
      const line = this.lines[first - 1 + at];
      if (line === undefined || line !== this.lines[copy - 1 + at]) return false;
    }
    return true;
  }

  /** Returns a flag for each offset up to `last`: 1 for stored output that no `restart` up to `last` has voided. */
  validFlags(last: number): Uint8Array {
    const flags = new Uint8Array(last + 1).fill(1, 1);
    for (const mark of this.marks.filter(({ offset }) => offset <= last)) {
      flags[mark.offset] = 0;
      if (mark.type === 'restart') flags.fill(0, mark.data.offset + 1, mark.offset);
    }
    return flags;
  }
}
