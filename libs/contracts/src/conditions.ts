export type WhereOperator = 'eq' | 'ne' | 'gt' | 'gte' | 'lt' | 'lte' | 'in' | 'exists';

/** A condition on one field of a body. */
export interface WhereCondition {
  /** The JSONPath as the client wrote it, and its parsed steps. */
  readonly text: string;
  readonly path: readonly (string | number)[];
  readonly operator: WhereOperator;
  /** The operand, with its numbers as doubles. */
  readonly value: unknown;
  /** The operand as JSON text, if a double would change one of its numbers. Conditions travel between nodes as JSON. */
  readonly valueJson?: string;
}

/** Bounds of object ids, which are ordered by the bytes of their UTF-8. */
export type IdRange = Readonly<Partial<Record<'gt' | 'gte' | 'lt' | 'lte', string>>>;
