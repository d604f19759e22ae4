// The filters of the store, and the saver's filters on metadata. The client decides whether an item matches. The server
// only narrows down the candidates.
import { isDeepStrictEqual } from 'node:util';
import { asJson, compareTexts, fitsABody, isRecord, jsonBytes } from './json.js';

const RANGES = new Map<string, (order: number) => boolean>([
  ['$gt', (order) => order > 0],
  ['$gte', (order) => order >= 0],
  ['$lt', (order) => order < 0],
  ['$lte', (order) => order <= 0],
]);
const OPERATORS = ['$eq', '$ne', ...RANGES.keys(), '$in', '$nin'];
const LOGICAL_OPERATORS = ['$and', '$or', '$not', '$nor'];
const NUMBER = /^ *[-+]?(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][-+]?\d{1,2})? *$/;
const INTEGER = /^ *[-+]?\d+ *$/;
/** Every text that `NUMBER` matches is in this range. */
const NUMERIC_TEXTS = { gte: ' ', lt: ':' };
/** These keep a filter within the limits of the server: 32 operators, 128 values for `in`, and 32 KiB. */
const SERVER_CONDITIONS = 14;
const IN_VALUES = 128;
const SERVER_BYTES = 8_192;

export interface Condition {
  /** Starts with `namespace` or `value`. */
  readonly path: readonly (string | number)[];
  readonly operator: string;
  readonly operand: unknown;
}

type Where = Record<string, object>;

/** Parses the filter of a search. */
export function conditionsOf(filter: object): Condition[] {
  refuseUndefined(filter);
  return Object.entries(asJson(filter) as object).flatMap(([name, wanted]) => {
    if (LOGICAL_OPERATORS.includes(name) || OPERATORS.includes(name))
      throw new Error(`a filter cannot start with ${name}; use { field: { $in: […] } }, or several searches`);
    return conditionsAt(['value', name], wanted);
  });
}

/** JSON would drop such a condition, and the search would find the items of everyone. */
export function refuseUndefined(wanted: unknown, path = 'filter'): void {
  if (['undefined', 'function', 'symbol'].includes(typeof wanted))
    throw new Error(`${path} is ${typeof wanted}; pass a value, or leave the condition out`);
  if (typeof wanted !== 'object' || wanted === null) return;
  if (wanted instanceof RegExp || wanted instanceof Map || wanted instanceof Set || wanted instanceof Promise)
    throw new Error(`${path} is a ${wanted.constructor.name}; pass a JSON value`);
  for (const [key, member] of Object.entries(wanted)) refuseUndefined(member, `${path}.${key}`);
}

function conditionsAt(path: string[], wanted: unknown): Condition[] {
  if (!isRecord(wanted)) return [{ path, operator: '$eq', operand: wanted }];
  return Object.entries(wanted).flatMap(([operator, operand]) => {
    if (!operator.startsWith('$')) return conditionsAt([...path, operator], operand);
    if (!OPERATORS.includes(operator))
      throw new Error(`unknown filter operator ${operator}; use one of ${OPERATORS.join(', ')}`);
    if (isListed(operator) && !Array.isArray(operand))
      throw new Error(`the operand of ${operator} must be an array`);
    return [{ path, operator, operand }];
  });
}

const isListed = (operator: string): boolean => operator === '$in' || operator === '$nin';

export function holds(condition: Condition, item: object): boolean {
  const found = condition.path.reduce<unknown>((outer, step) => {
    const hasStep = (typeof step === 'number' || isRecord(outer)) && Object.hasOwn(outer as object, step);
    return hasStep ? Reflect.get(outer as object, step) : undefined;
  }, item);
  // A client with `exactNumbers` returns some numbers as objects.
  return accepts(condition, typeof found === 'object' ? asJson(found) : found);
}

function accepts({ operator, operand }: Condition, found: unknown): boolean {
  const range = RANGES.get(operator);
  if (range) return range(order(found, operand));
  const listed = isListed(operator) ? (operand as unknown[]) : [operand];
  if (operator === '$eq' || operator === '$in') return listed.some((one) => equal(found, one));
  // To exclude null is to ask for a value.
  return !listed.some((one) => equal(found ?? null, one));
}

/** Returns NaN if the values have no order. */
function order(left: unknown, right: unknown): number {
  const [one, other] = [numberOf(left), numberOf(right)];
  if (one !== undefined && other !== undefined) return Number(one > other) - Number(one < other);
  return typeof left === 'string' && typeof right === 'string' ? compareTexts(left, right) : NaN;
}

const isNumber = (value: unknown): value is number | bigint =>
  typeof value === 'number' || typeof value === 'bigint';

function numberOf(value: unknown): number | bigint | undefined {
  if (typeof value === 'boolean') return Number(value);
  if (typeof value !== 'string') return isNumber(value) ? asPrinted(value) : undefined;
  if (INTEGER.test(value)) return BigInt(value);
  return NUMBER.test(value) ? Number(value) : undefined;
}

/** Takes a large `number` by its printed digits, as the server does: these are stored, and may be read as a `bigint`. */
function asPrinted(value: number | bigint): number | bigint {
  if (typeof value === 'bigint' || !Number.isInteger(value) || Number.isSafeInteger(value)) return value;
  const [whole = '', fraction = '', exponent] =
    /^(-?\d)\.?(\d*)e(.*)$/.exec(value.toExponential())?.slice(1) ?? [];
  return BigInt(whole + fraction.padEnd(Number(exponent), '0'));
}

function equal(left: unknown, right: unknown): boolean {
  return isNumber(left) && isNumber(right) ? order(left, right) === 0 : isDeepStrictEqual(left, right);
}

/**
 * Returns conditions for the server. Each item that matches, and is not packed, meets one of the alternatives. The
 * server compares numbers only with numbers. LangGraph's stores also compare them with "5" and with `true`.
 */
export function alternatives(conditions: readonly Condition[]): Where[] {
  const [exact, numeric, texts, flags]: [Where, Where, Where, Where] = [{}, {}, {}, {}];
  let bytes = 0;
  for (const one of conditions.slice(0, SERVER_CONDITIONS)) {
    const { operator, operand } = one;
    bytes += jsonBytes([one.path, operand]);
    if (bytes > SERVER_BYTES || !fitsABody([one.path, operand])) break;
    const path = pathOf(one);
    if (RANGES.has(operator) && isNumber(operand)) {
      numeric[path] = { [operator.slice(1)]: operand, ...numeric[path] };
      texts[path] = NUMERIC_TEXTS;
      const onPath = conditions.filter((other) => pathOf(other) === path);
      const matching = [false, true].filter((flag) => onPath.every((other) => accepts(other, flag)));
      if (matching.length > 0) flags[path] = { in: matching };
    } else if (isExactOnTheServer(one)) {
      const needsValue = operator === '$ne' && operand === null;
      exact[path] = { [operator.slice(1)]: operand, ...(needsValue && { exists: true }), ...exact[path] };
    }
  }
  const others = [texts, flags].flatMap((where) => Object.entries(where).map((entry) => [entry]));
  return [Object.entries(numeric), ...others].map((extra) => ({
    ...exact,
    ...Object.fromEntries(extra.map(([path, range]) => [path, { ...exact[path], ...range }])),
  }));
}

/** Whether the first of the alternatives has all conditions, so that each item that meets it matches. */
export const covers = (where: Where, conditions: readonly Condition[]): boolean =>
  conditions.every((one) => Object.hasOwn(where[pathOf(one)] ?? {}, one.operator.slice(1)));

const pathOf = ({ path }: Condition): string =>
  `$${path.map((step) => `[${JSON.stringify(step)}]`).join('')}`;

function isExactOnTheServer({ operator, operand }: Condition): boolean {
  if (RANGES.has(operator)) return typeof operand === 'string' && numberOf(operand) === undefined;
  if (operator !== '$in') return operator !== '$nin';
  const { length } = operand as unknown[];
  return length > 0 && length <= IN_VALUES;
}

/** PostgreSQL's operator `@>`: an object or array may have more than the wanted members, at any depth. */
export function contains(found: unknown, wanted: unknown): boolean {
  if (Array.isArray(wanted))
    return Array.isArray(found) && wanted.every((each) => found.some((one) => contains(one, each)));
  // The serializer stores a date as text.
  if (wanted instanceof Date) return found === wanted.toJSON() || equal(found, wanted);
  if (!isRecord(wanted)) return equal(found, wanted);
  return (
    isRecord(found) &&
    Object.entries(wanted).every(([key, member]) => Object.hasOwn(found, key) && contains(found[key], member))
  );
}
