import type { ClaimCommand } from './commands';
import type { QueryRequest } from './reads';
import type { WorkerSettings } from './runs';

/** Selects objects by the conditions of a query. */
export type ClaimFilter = Pick<QueryRequest, 'tags' | 'type' | 'prefix' | 'where'> & {
  /** The beginning of the type. Needs `RUNS_LEVEL`. */
  readonly typePrefix?: string;
};

/** A client's request for work. The leader chooses the objects and proposes a {@link ClaimCommand}. */
export interface ClaimRequest extends Pick<
  ClaimCommand,
  'ns' | 'owner' | 'ttlMs' | 'idempotency' | 'provenance'
> {
  readonly filter: ClaimFilter;
  /** Maximum number of objects. */
  readonly limit: number;
  /** Time to wait for an object if none is free. */
  readonly waitMs: number;
  /** Objects that become free wait behind those that are free. A leader of an earlier release ignores it. */
  readonly isFair?: boolean | undefined;
  /** Set if the objects are queues. The claim then starts their first runs, and returns those. */
  readonly runs?: WorkerSettings | undefined;
}
