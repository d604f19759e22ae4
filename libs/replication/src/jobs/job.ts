import type { Pace } from './pace';
import type { Pass } from './pass';

/** A kind of background work, as a feature declares it; see {@link Jobs}. */
export interface Job<Subject = void> {
  /** Identifies the job in reports and metrics. docs/operations/background-jobs.md lists all names. */
  readonly name: string;
  /** Returns the things that each get their own passes, such as replicas. Without it, the job has one subject. */
  readonly subjects?: () => Iterable<Subject>;
  /** Names a subject for operators. The result must not contain a filter or the id of an object. */
  readonly keyOf?: (subject: Subject) => string;
  /** Whether this node may work on a subject. Once that ends, for example with a leadership, its pass is cancelled. */
  readonly holds?: (subject: Subject) => boolean;
  /** Must be quick, because each tick calls it. By default, a subject is always due. */
  readonly isDue?: (subject: Subject) => boolean;
  /** Runs one pass. It needs no error handling, unless it has to clean up. */
  readonly work: (pass: Pass, subject: Subject) => Promise<void>;
  /** The pause between two passes of a subject. */
  readonly pace?: Pace;
  /** The shortest pause after a failed pass. */
  readonly retryMs?: number;
  /** No tick starts a pass, and no backoff delays one. Only the feature starts it. */
  readonly isOnRequest?: true;
  /** The job doesn't back off while the disk is low. It must not reserve room. */
  readonly freesSpace?: true;
  /** The node closes its files only after the pass has ended. So the pass must not wait for a commit. */
  readonly delaysStop?: true;
  /** Selects the errors that must end the process, also in a cancelled pass. */
  readonly isFatal?: (error: Error) => boolean;
}

/** A subject whose pass is running, or whose last pass has waited or failed. */
export interface JobReport {
  readonly name: string;
  readonly key: string | undefined;
  readonly state: JobState;
  /** Set while the job is waiting. */
  readonly reason: string | undefined;
  readonly progress: string | undefined;
  /** Set until a pass ends without an error. */
  readonly lastError: string | undefined;
}

export type JobState = 'running' | 'waiting' | 'failing';
