import type { Driver } from './driver.js';
import type { Journal } from './journal.js';
import type { Reports } from './outbox.js';
import type { Output } from './output.js';
import type { ClaimedRun } from './routes.js';

/** The objects that the parts of an attempt share. */
export interface AttemptParts {
  readonly claimed: ClaimedRun;
  readonly driver: Driver;
  readonly journal: Journal;
  readonly output: Output;
  readonly reports: Reports;
  readonly warn: (text: string) => void;
}
