// A search and its results, as they pass between the threads.
import type { VectorSettings } from '#contracts';
import type { SearchFilter } from './segments/filters';

/** A search among at most this many vectors needs no index, and is exact with any memory. */
export const FEW_VECTORS = 1_000;

export interface SearchQuery {
  readonly text?: string | undefined;
  /** Must fit the vector settings of the namespace. */
  readonly vector?: Float32Array | undefined;
  /** The vector field, for a namespace whose settings have none. */
  readonly vectorField?: VectorSettings | undefined;
  /** Whether the recall must be 1. Default: if that fits into memory. */
  readonly exact?: boolean | undefined;
  readonly filter?: SearchFilter;
  readonly limit: number;
  /** Top-level keys of the body to return. */
  readonly fields?: readonly string[] | undefined;
  readonly highlight?: boolean;
  readonly explain?: boolean;
}

/** A score of one kind, and its share of the total. */
export interface ScorePart {
  readonly score: number;
  readonly contribution: number;
}

export type Explanation = Partial<Record<'text' | 'vector' | 'neighbors', ScorePart>>;

export interface Hit {
  readonly id: string;
  readonly score: number;
  /** The object, without its vector unless `fields` names it. */
  readonly json: Uint8Array;
  readonly highlights: readonly string[] | undefined;
  readonly explanation: Explanation | undefined;
}

/** A search needs these objects: their current versions, or with `isPast`, those at the position of the search. */
export interface WantedObjects {
  readonly ids: readonly string[];
  readonly isPast: boolean;
}

/** The JSON of at least the first wanted object, and of any that follow it; `undefined` for one that doesn't exist. */
export type ReadObjects = readonly (Uint8Array | undefined)[];

/** A computation that pauses to receive objects. */
export type Reading<Result> = Generator<WantedObjects, Result, ReadObjects>;
