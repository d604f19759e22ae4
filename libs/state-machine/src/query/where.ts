import { compareUtf8, decodeUtf8 } from '#codec';
import {
  compareNumbers,
  type FieldError,
  isNumber,
  isWithinDoubles,
  LIMITS,
  parseExactJson,
  stringifyExactJson,
  type WhereCondition,
  type WhereOperator,
  withDoubles,
} from '#contracts';
import { findValue, isContainerAt } from '../json-spans';
import { isJsonObject } from '../patch/json-pointer';
import { parseSingularPath } from './singular-path';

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
  const conditions: WhereCondition[] = [];
  for (const [text, wanted] of Object.entries(where)) {
    const field = `where.${text.slice(0, 100)}`;
    const parsed = parseSingularPath(text);
    if (parsed.kind === 'malformed')
      return malformed(field, `is not a singular JSONPath: at character ${parsed.at}, ${parsed.reason}`);
    for (const [operator, written] of operatorsOf(wanted)) {
      const value = withDoubles(written);
      const reason = conditionError(operator, value);
      if (reason !== undefined) return malformed(field, reason);
      const exact = isWithinDoubles(written) ? {} : { valueJson: stringifyExactJson(written) };
      conditions.push({ text, path: parsed.path, operator: operator as WhereOperator, value, ...exact });
    }
  }
  if (conditions.length > LIMITS.whereConditions)
    return malformed('where', `must have at most ${LIMITS.whereConditions} conditions`);
  return { kind: 'where', conditions };
}

/** A plain value is a shorthand for `eq`. */
function operatorsOf(wanted: unknown): readonly (readonly [string, unknown])[] {
  if (!isJsonObject(wanted)) return [['eq', wanted]];
  const entries = Object.entries(wanted);
  return entries.length > 0 ? entries : [['', undefined]];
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

/** Represents an array or object that needs no comparison: it differs from every other value and has no order. */
const CONTAINER = {};
/** Cost of parsing a byte, relative to skipping one. */
const PARSE_COST = 16;

/**
 * Whether the body at `start` meets all conditions. Only numbers and strings have an order, each among themselves.
 * Only compared values are parsed.
 */
export function meets(json: Uint8Array, start: number, conditions: readonly WhereCondition[]): boolean {
  return conditions.every((condition) =>
    holds(valueOf(json, start, condition), condition.operator, operandOf(condition)),
  );
}

const EXACT_OPERANDS = new WeakMap<WhereCondition, unknown>();

/** Returns the operand with its exact integers, which is parsed once for all objects. */
function operandOf(condition: WhereCondition): unknown {
  if (condition.valueJson === undefined) return condition.value;
  if (!EXACT_OPERANDS.has(condition)) EXACT_OPERANDS.set(condition, parseExactJson(condition.valueJson));
  return EXACT_OPERANDS.get(condition);
}

function valueOf(json: Uint8Array, start: number, condition: WhereCondition): unknown {
  const span = findValue(json, start, condition.path);
  if (span === undefined) return undefined;
  const isParsed = !isContainerAt(json, span.start) || comparesContainers(condition);
  return isParsed ? parseExactJson(decodeUtf8(json, span.start, span.end)) : CONTAINER;
}

/** An object, as returned by a GET, that many filters compare. Each value is found and parsed once for all of them. */
export class ComparedObject {
  private readonly start: number;
  private readonly values = new Map<string, unknown>();

  constructor(private readonly json: Uint8Array) {
    const body = findValue(json, 0, ['body']);
    if (body === undefined) throw new Error('an object without a body');
    this.start = body.start;
  }

  meets(conditions: readonly WhereCondition[]): boolean {
    return conditions.every((condition) =>
      holds(this.value(condition), condition.operator, operandOf(condition)),
    );
  }

  private value(condition: WhereCondition): unknown {
    const key = comparesContainers(condition) ? `parsed ${condition.text}` : condition.text;
    if (!this.values.has(key)) this.values.set(key, valueOf(this.json, this.start, condition));
    return this.values.get(key);
  }
}

/** The cost of {@link meets} per byte of a body. */
export function costOf(conditions: readonly WhereCondition[]): number {
  return conditions.reduce((cost, condition) => cost + (comparesContainers(condition) ? PARSE_COST : 1), 0);
}

function comparesContainers({ operator, value }: WhereCondition): boolean {
  const values = operator === 'in' ? (value as readonly unknown[]) : [value];
  return values.some((one) => typeof one === 'object' && one !== null);
}

function holds(found: unknown, operator: WhereOperator, value: unknown): boolean {
  switch (operator) {
    case 'eq':
      return found !== undefined && equal(found, value);
    case 'ne':
      return found === undefined || !equal(found, value);
    case 'in':
      return found !== undefined && (value as readonly unknown[]).some((one) => equal(found, one));
    case 'exists':
      return (found !== undefined) === value;
    case 'gt':
      return order(found, value) > 0;
    case 'gte':
      return order(found, value) >= 0;
    case 'lt':
      return order(found, value) < 0;
    case 'lte':
      return order(found, value) <= 0;
  }
}

/** Returns NaN if the values have no order; every comparison with NaN is false. */
function order(left: unknown, right: unknown): number {
  if (isNumber(left) && isNumber(right)) return compareNumbers(left, right);
  return typeof left === 'string' && typeof right === 'string' ? compareUtf8(left, right) : NaN;
}

/** Compares members in any order and numbers by value. Both values come from JSON with limited depth. */
function equal(left: unknown, right: unknown): boolean {
  if (left === right) return true;
  if (isNumber(left) || isNumber(right)) return order(left, right) === 0;
  if (typeof left !== 'object' || typeof right !== 'object' || left === null || right === null) return false;
  if (Array.isArray(left) !== Array.isArray(right)) return false;
  const keys = Object.keys(left);
  if (keys.length !== Object.keys(right).length) return false;
  return keys.every(
    (key) =>
      Object.hasOwn(right, key) &&
      equal((left as Record<string, unknown>)[key], (right as Record<string, unknown>)[key]),
  );
}

function malformed(field: string, reason: string): ParsedWhere {
  return { kind: 'malformed', error: { field, reason } };
}
