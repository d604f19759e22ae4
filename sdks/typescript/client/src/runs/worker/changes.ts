// The stored changes that concern a worker: stops, and the outcomes of waits, which have the listener of the claim as a tag.
import type { Filter, StoredObject } from '../../objects.js';
import type { Outcomes, StoredQuestion, StoredResult } from '../protocol/routes.js';
import type { Tenant, Tenants } from './tenants.js';
import type { Turn } from './turn.js';
import type { WorkerErrors } from './worker-errors.js';

interface StoredRun {
  readonly key: string;
  readonly answers?: readonly StoredQuestion[];
  readonly unanswered?: readonly StoredQuestion[];
}

/** Passes the changes of runs to their turns. */
export interface ChangeSource {
  /** Whether a claim can begin without missing a stop. */
  readonly isReady: boolean;
  /** Runs until the worker has drained. Throws an error that must end the worker. */
  follow(): Promise<void>;
  /** A handler has begun to wait. */
  listen(): void;
  /** Changes can overtake the response to a claim, so they are kept from here until `endClaim`. */
  beginClaim(): void;
  endClaim(turns: readonly Turn[]): void;
}

/** The parts of a worker that its source of changes uses. */
export interface ChangeSourceParts {
  readonly listener: string;
  readonly tenants: Tenants;
  readonly errors: WorkerErrors;
  readonly drained: AbortSignal;
}

/** Selects the runs that a client has stopped, until their handlers have ended. */
export const STOPS: Filter = { type: 'runs.run', tags: { stopping: 'true' } };

/** Selects the answers, timers and children of a worker's runs. */
export const outcomesFor = (listener: string): Filter => ({ prefix: 'runs/', tags: { listener } });

/** Returns the key of the run to which a result belongs. */
export const keyOfResult = (id: string): string | undefined => id.split('/')[2];

/**
 * Whether a changed run or result is news for a turn. Its claim has all earlier changes that still hold. The others are those
 * of a failed run, whose successor has the same key.
 */
export function isNewsFor({ claimed }: Turn, { id, type, body, commit_seq }: StoredObject): boolean {
  const key = type === 'runs.result' ? keyOfResult(id) : (Object(body) as Partial<StoredRun>).key;
  return key === claimed.key && commit_seq >= claimed.lease.token;
}

/** Returns the turns for which an object is news. An earlier one may still unwind while the next one begins. */
export const turnsFor = (tenant: Tenant | undefined, object: StoredObject): readonly Turn[] =>
  [...(tenant?.turns.keys() ?? [])].filter((turn) => isNewsFor(turn, object));

/** Returns the outcomes in a result or in a run. */
export function outcomesOf({ type, body, by }: StoredObject): Outcomes {
  if (type === 'runs.result') return { results: [Object(body) as StoredResult] };
  const { answers = [], unanswered = [] } = Object(body) as StoredRun;
  // An SDK of 0.2 leaves the author in the object.
  const signed = answers.map((answer) => ({ by: by ?? null, ...answer }));
  return { questions: [...signed, ...unanswered] };
}
