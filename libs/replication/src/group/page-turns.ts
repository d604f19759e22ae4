import type { Caller } from '../admission/fair-queue';
import { Turns } from '../admission/turns';
import type { QueueOptions } from '../admission/waiting-room';

/** The time for the smallest page. */
const PAGE_MS = 0.02;

/** Reads the pages of lists, queries and history in turns. The cost of a page is only known afterwards, so none counts as light. */
export class PageTurns extends Turns {
  constructor(options: QueueOptions) {
    super('pages', options, 0);
  }

  read<Page>(caller: Caller, deadlineMs: number, read: () => Page): Promise<Page> {
    return this.run({ caller, costMs: PAGE_MS }, read, deadlineMs);
  }
}
