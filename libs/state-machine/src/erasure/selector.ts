import { type ErasureFilter, RUN_IDS } from '#contracts';
import { ObjectFilter } from '../planner/object-filter';

/** The filter of an erasure, prepared for comparisons with rows. */
export interface Selector {
  readonly filter: ErasureFilter;
  readonly objects: ObjectFilter;
  /** The runs of the thread that is erased. */
  readonly runs: ObjectFilter | undefined;
}

export function selectorOf(filter: ErasureFilter, objects = new ObjectFilter(filter)): Selector {
  const { runsOf: thread } = filter;
  const runs = thread === undefined ? undefined : new ObjectFilter({ prefix: RUN_IDS.all, tags: { thread } });
  return { filter, objects, runs };
}

export function selects(filter: ObjectFilter | undefined, id: Uint8Array, labels: Uint8Array): boolean {
  return filter !== undefined && filter.matchesId(id) && filter.matchesLabels(labels);
}

export function comparesOnlyIds({ filter: { type, tags = {}, where = [] } }: Selector): boolean {
  return type === undefined && Object.keys(tags).length + where.length === 0;
}
