import { type FieldError, LIMITS, toDoubles, type WhereCondition, type WhereOperator } from '#contracts';
import { isJsonObject, type JsonObject } from '../json/json-pointer';
import { ComparedObject, withExactOperand } from './compared-object';
import { parseSingularPath } from '../json/singular-path';

export type ParsedWhere =
  | { readonly kind: 'where'; readonly conditions: readonly WhereCondition[] }
  | { readonly kind: 'malformed'; readonly error: FieldError };

const OPERATORS = ['eq', 'ne', 'gt', 'gte', 'lt', 'lte', 'in', 'exists'] as const;

/**
 * Parses the `where` of a query: an object that maps paths to values, or to operators with values. All conditions
 * must hold.
 */
export function parseWhere(where: unknown): ParsedWhere {
  if (!isJsonObject(where)) return malformed('where', 'must be an object that maps paths to values');
  const parsed = PARSED.get(where) ?? parseConditions(where);
  PARSED.set(where, parsed);
  return parsed;
}

/** A request's conditions are parsed when it is validated, and again when it runs. An operand can have a megabyte. */
const PARSED = new WeakMap<object, ParsedWhere>();

function parseConditions(where: JsonObject): ParsedWhere {
  const conditions: WhereCondition[] = [];
  for (const text of Object.keys(where)) {
    const field = `where.${text.slice(0, 100)}`;
    const parsed = parseSingularPath(text);
    if (parsed.kind === 'malformed')
      return malformed(field, `is not a singular JSONPath: at character ${parsed.at}, ${parsed.reason}`);
    for (const [operator, written] of operatorsOf(where[text])) {
      if (conditions.length === LIMITS.whereConditions)
        return malformed('where', `must have at most ${LIMITS.whereConditions} conditions`);
      const { value, isExact } = toDoubles(written);
      const reason = conditionError(operator, value);
      if (reason !== undefined) return malformed(field, reason);
      const condition = { text, path: parsed.path, operator: operator as WhereOperator, value };
      conditions.push(isExact ? condition : withExactOperand(condition, written));
    }
  }
  return { kind: 'where', conditions };
}

/** A plain value is a shorthand for `eq`. */
function operatorsOf(wanted: unknown): readonly (readonly [string, unknown])[] {
  if (!isJsonObject(wanted)) return [['eq', wanted]];
  // One more than there are operators includes a wrong one.
  const names = Object.keys(wanted).slice(0, OPERATORS.length + 1);
  return names.length > 0 ? names.map((name) => [name, wanted[name]]) : [['', undefined]];
}

function conditionError(operator: string, value: unknown): string | undefined {
  switch (operator) {
    case 'eq':
    case 'ne':
      return undefined;
    case 'gt':
    case 'gte':
    case 'lt':
    case 'lte':
      return typeof value === 'number' || typeof value === 'string'
        ? undefined
        : `${operator} takes a number or a string`;
    case 'in':
      return Array.isArray(value) && value.length <= LIMITS.whereValues
        ? undefined
        : `in takes a list of at most ${LIMITS.whereValues} values`;
    case 'exists':
      return typeof value === 'boolean' ? undefined : 'exists takes true or false';
    default:
      return `${JSON.stringify(operator.slice(0, 100))} is not an operator; use ${OPERATORS.join(', ')}`;
  }
}

/** Cost of comparing a byte of an array or object, relative to skipping one. */
const PARSE_COST = 16;

/** Whether the body at `start` meets all conditions. */
export function meets(json: Uint8Array, start: number, conditions: readonly WhereCondition[]): boolean {
  return conditions.length === 0 || new ComparedObject(json, conditions, start).meets(conditions);
}

/** The cost of {@link meets} per byte of a body. It sets the size of an erasure's steps, so all releases must agree on it. */
export function costOf(conditions: readonly WhereCondition[]): number {
  return conditions.reduce((cost, condition) => cost + (comparesContainers(condition) ? PARSE_COST : 1), 0);
}

function comparesContainers({ operator, value }: WhereCondition): boolean {
  const values = operator === 'in' ? (value as readonly unknown[]) : [value];
  return values.some((one) => typeof one === 'object' && one !== null);
}

function malformed(field: string, reason: string): ParsedWhere {
  return { kind: 'malformed', error: { field, reason } };
}
