export type WhereOperator = 'eq' | 'ne' | 'gt' | 'gte' | 'lt' | 'lte' | 'in' | 'exists';

/** A condition on one field of a body. */
export interface WhereCondition {
  /** The JSONPath as the client wrote it, and its parsed steps. */
  readonly text: string;
  readonly path: readonly (string | number)[];
  readonly operator: WhereOperator;
  readonly value: unknown;
}

/** Bounds of object ids, which are ordered by the bytes of their UTF-8. */
export type IdRange = Readonly<Partial<Record<'gt' | 'gte' | 'lt' | 'lte', string>>>;
