import { StateError } from '#contracts';
import type { PatientCaller } from '../patient-caller';
import type { QuietCluster } from '../quiet-cluster';
import type { SeededStream } from '../random';
import type { BulkData } from './bulk-data';

/** A `StateError` is a refusal for lack of room. */
export type Progress = 'done' | 'pending' | StateError;

/** One piece of work that copies data, as its operator sees it. */
export interface Copy {
  /** Creates the data, while the disks have no limit. */
  prepare(): Promise<void>;
  /** Requests the work unless that has succeeded before, and returns its progress. */
  advance(): Promise<Progress>;
  /** Makes {@link advance} undo the work. Absent if an operator can't cancel it. */
  cancel?(): void;
  /** Throws if the data is wrong after the work. */
  check(): Promise<void>;
}

export interface CopyContext {
  readonly cluster: QuietCluster;
  readonly random: SeededStream;
  readonly caller: PatientCaller;
  /** A namespace that no other copy uses, in the last home group. */
  readonly ns: string;
  readonly data: BulkData;
}

/** Errors that only mean that a node has failed, or that other work comes first. */
const PASSING = [
  'timeout',
  'no_leader',
  'overloaded',
  'draining',
  'not_ready',
  'region_not_allowed',
  'conflict',
];

/** Returns the progress after a failed request. Throws an error that no full disk or crash explains. */
export function progressAfter(error: StateError): Progress {
  if (error.code === 'storage_full') return error;
  if (PASSING.includes(error.code)) return 'pending';
  throw error;
}

export function progressOf(response: unknown): Progress {
  return response instanceof StateError ? progressAfter(response) : 'done';
}
