import { compareUtf8, decodeUtf8 } from '#codec';
import {
  compareNumbers,
  isNumber,
  JsonNumber,
  parseExactJson,
  stringifyExactJson,
  type WhereCondition,
} from '#contracts';
import { JsonPaths } from '../json/json-paths';
import { isContainerAt, isObjectAt, type JsonSpan, memberAt, valueEnd } from '../json/json-spans';
import { isJsonObject } from '../json/json-pointer';

const COMMA = 0x2c;
/** Represents an array or object, which has no order. */
const CONTAINER = {};
const DIFFERENT = -1;
/** Longer strings and numbers are parsed only once. */
const REMEMBERED_BYTES = 64;
/** The work of parsing a short value, in bytes that are skipped in the same time. */
const VALUE_BYTES = 128;

interface Scalar {
  readonly value: unknown;
  readonly end: number;
}

/**
 * An object that conditions are compared with. Their paths are found in one pass. Arrays and objects are compared as text,
 * up to the first difference, so the work is at most the size of the object plus that of the conditions.
 */
export class ComparedObject {
  /** The work so far, in bytes. */
  workBytes = 0;
  private readonly paths: ConditionPaths;
  private spans: readonly (JsonSpan | undefined)[] | undefined;
  private scalars: Map<number, Scalar> | undefined;

  /** `json` is an object as returned by a GET, with its body at `start`. The paths of `expected` are found only once. */
  constructor(
    private readonly json: Uint8Array,
    expected: readonly WhereCondition[],
    private readonly start = bodyStart(json),
  ) {
    this.paths = pathsOf(expected);
  }

  /** Only numbers and strings have an order, each among themselves. */
  meets(conditions: readonly WhereCondition[]): boolean {
    if (conditions.length === 0) return true;
    const isExpected = conditions.every(({ text }) => this.paths.indexes.has(text));
    const paths = isExpected ? this.paths : pathsOf(conditions);
    const spans = isExpected ? (this.spans ??= this.find(paths)) : this.find(paths);
    return conditions.every((one) => this.holds(spans[paths.indexes.get(one.text) as number]?.start, one));
  }

  private find({ finder }: ConditionPaths): readonly (JsonSpan | undefined)[] {
    this.workBytes += this.json.length;
    return finder.find(this.json, this.start);
  }

  private holds(at: number | undefined, condition: WhereCondition): boolean {
    const { operator } = condition;
    const operand = operandOf(condition);
    if (operator === 'exists') return (at !== undefined) === operand;
    if (at === undefined) return operator === 'ne';
    const found = isContainerAt(this.json, at) ? CONTAINER : this.scalarAt(at).value;
    const equals = (one: unknown): boolean =>
      found === CONTAINER ? this.endIfEqual(at, one) !== DIFFERENT : isSameScalar(found, one);
    switch (operator) {
      case 'eq':
        return equals(operand);
      case 'ne':
        return !equals(operand);
      case 'in':
        return (operand as readonly unknown[]).some(equals);
      case 'gt':
        return order(found, operand) > 0;
      case 'gte':
        return order(found, operand) >= 0;
      case 'lt':
        return order(found, operand) < 0;
      case 'lte':
        return order(found, operand) <= 0;
    }
  }

  /** Returns the end of the value at `at` if it equals `wanted`, with members in any order and numbers by value. */
  private endIfEqual(at: number, wanted: unknown): number {
    if (isObjectAt(this.json, at)) return isJsonObject(wanted) ? this.endOfMembers(at, wanted) : DIFFERENT;
    if (isContainerAt(this.json, at))
      return Array.isArray(wanted) ? this.endOfElements(at, wanted) : DIFFERENT;
    const { value, end } = this.scalarAt(at);
    return isSameScalar(value, wanted) ? end : DIFFERENT;
  }

  private endOfMembers(open: number, wanted: Readonly<Record<string, unknown>>): number {
    return this.endOfItems(open, sizeOf(wanted), (at) => {
      const { value: name, end } = this.scalarAt(at);
      return Object.hasOwn(wanted, name as string)
        ? this.endIfEqual(end + 1, wanted[name as string])
        : DIFFERENT;
    });
  }

  private endOfElements(open: number, wanted: readonly unknown[]): number {
    return this.endOfItems(open, wanted.length, (at, index) => this.endIfEqual(at, wanted[index]));
  }

  private endOfItems(open: number, count: number, endOfItem: (at: number, index: number) => number): number {
    const { json } = this;
    this.workBytes += VALUE_BYTES;
    // In ASCII, each closing bracket is two behind its opening one.
    const isEmpty = json[open + 1] === (json[open] as number) + 2;
    if (isEmpty || count === 0) return isEmpty && count === 0 ? open + 2 : DIFFERENT;
    let end = open;
    for (let index = 0; index < count; index++) {
      end = endOfItem(end + 1, index);
      if (end === DIFFERENT || (json[end] === COMMA) !== index < count - 1) return DIFFERENT;
    }
    return end + 1;
  }

  private scalarAt(start: number): Scalar {
    this.workBytes += VALUE_BYTES;
    const known = this.scalars?.get(start);
    if (known) return known;
    const end = valueEnd(this.json, start);
    const scalar = { value: parseScalar(decodeUtf8(this.json, start, end)), end };
    if (end - start > REMEMBERED_BYTES) (this.scalars ??= new Map()).set(start, scalar);
    return scalar;
  }
}

function bodyStart(json: Uint8Array): number {
  const start = memberAt(json, 0, 'body');
  if (start === undefined) throw new Error('an object without a body');
  return start;
}

/** Only integers beyond 2^53 compare differently from their doubles. */
function parseScalar(text: string): unknown {
  if (text.startsWith('"')) return text.includes('\\') ? JSON.parse(text) : text.slice(1, -1);
  const number = Number(text);
  if (Number.isNaN(number)) return text === 'null' ? null : text === 'true';
  return Math.abs(number) <= Number.MAX_SAFE_INTEGER ? number : new JsonNumber(text);
}

function isSameScalar(found: unknown, wanted: unknown): boolean {
  return found === wanted || (isNumber(found) && order(found, wanted) === 0);
}

/** Returns NaN if the values have no order; every comparison with NaN is false. */
function order(left: unknown, right: unknown): number {
  if (isNumber(left) && isNumber(right)) return compareNumbers(left, right);
  return typeof left === 'string' && typeof right === 'string' ? compareUtf8(left, right) : NaN;
}

interface ConditionPaths {
  readonly finder: JsonPaths;
  /** The index of each path's text among the results of the finder. */
  readonly indexes: ReadonlyMap<string, number>;
}

/** Computed once for all objects that the conditions are compared with. */
const PATHS = new WeakMap<readonly WhereCondition[], ConditionPaths>();

function pathsOf(conditions: readonly WhereCondition[]): ConditionPaths {
  const known = PATHS.get(conditions);
  if (known) return known;
  const paths = new Map(conditions.map(({ text, path }) => [text, path]));
  const found = {
    finder: new JsonPaths([...paths.values()]),
    indexes: new Map([...paths.keys()].map((text, index) => [text, index])),
  };
  PATHS.set(conditions, found);
  return found;
}

const SIZES = new WeakMap<object, number>();
/** Counting fewer members takes less time than remembering their number. */
const REMEMBERED_MEMBERS = 8;

function sizeOf(members: object): number {
  let size = SIZES.get(members);
  if (size !== undefined) return size;
  size = Object.keys(members).length;
  if (size >= REMEMBERED_MEMBERS) SIZES.set(members, size);
  return size;
}

/** The parsed `valueJson` of conditions. */
const EXACT_OPERANDS = new WeakMap<WhereCondition, unknown>();

/** Adds an operand that doubles can't represent. Only another node has to parse its text. */
export function withExactOperand(condition: WhereCondition, written: unknown): WhereCondition {
  const exact = { ...condition, valueJson: stringifyExactJson(written) };
  EXACT_OPERANDS.set(exact, written);
  return exact;
}

/** Returns the operand with its exact integers. */
function operandOf(condition: WhereCondition): unknown {
  const { value, valueJson } = condition;
  if (valueJson === undefined) return value;
  if (!EXACT_OPERANDS.has(condition)) EXACT_OPERANDS.set(condition, parseExactJson(valueJson));
  return EXACT_OPERANDS.get(condition);
}
