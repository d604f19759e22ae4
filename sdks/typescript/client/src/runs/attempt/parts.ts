import type { Driver } from './driver.js';
import type { Journal } from './journal.js';
import type { Reports } from '../protocol/outbox.js';
import type { Output } from './output/output.js';
import type { ClaimedRun } from '../protocol/routes.js';
import type { Spans } from './spans.js';

/** The ways in which an attempt shows a problem to the operator of its worker. */
export interface AttemptLog {
  readonly warn: (text: string) => void;
  /** Passes an error to `onError`. Without that option, it is logged with the problem. */
  readonly report: (problem: string, error: unknown) => void;
}

/** The objects that the parts of an attempt share. */
export interface AttemptParts extends AttemptLog {
  readonly claimed: ClaimedRun;
  readonly driver: Driver;
  readonly journal: Journal;
  readonly output: Output;
  readonly reports: Reports;
  readonly spans: Spans;
}
