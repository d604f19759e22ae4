import { describeBytes } from '#contracts';
import type { Terminal } from '../terminal';

const REDRAW_MS = 200;

/** Counts the transferred objects and streams, and shows the counts on a terminal. */
export class Progress {
  /** In an import: the line of the record that is being stored, or that failed. */
  line = 1;
  objects = 0;
  streams = 0;
  streamBytes = 0;
  private drawnMs: number | undefined;

  constructor(private readonly terminal: Terminal) {}

  show(): void {
    const nowMs = this.terminal.nowMs();
    if (!this.terminal.showsProgress || nowMs - (this.drawnMs ?? 0) < REDRAW_MS) return;
    this.drawnMs = nowMs;
    this.terminal.err(`\r${this.toString()}   `);
  }

  /** Removes the line of the progress. */
  clear(): void {
    if (this.drawnMs === undefined) return;
    this.terminal.err(`\r${' '.repeat(this.toString().length + 3)}`);
    this.terminal.err('\r');
  }

  toString(): string {
    const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`;
    const size = this.streamBytes > 0 ? ` (${describeBytes(this.streamBytes)})` : '';
    return `${counted(this.objects, 'object')} and ${counted(this.streams, 'stream')}${size}`;
  }
}
