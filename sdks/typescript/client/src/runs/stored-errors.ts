// The errors of handlers as JSON and as text.
import * as sdkErrors from '../errors.js';
import { stringifyJson } from '../json.js';
import { beginningOf } from '../unicode.js';
import { textOf } from '../work.js';
import type { OnceOptions } from './context.js';
import { matchByName } from './fallbacks/error-names.js';

type Members = Readonly<Record<string, unknown>>;
type ErrorClass = new (message?: string) => Error;

export interface StoredError {
  /** Absent if the thrown value was no `Error`; it is then `value`. */
  readonly class?: string;
  readonly value?: unknown;
  /** The names of its class and its bases, and of the nearest one that the runtime or the SDK defines. */
  readonly classes?: readonly string[];
  readonly base?: string;
  readonly message?: string;
  readonly fields?: Members;
  /** The numbers and booleans of its other members, such as the `status` of a `response`. */
  readonly parts?: Readonly<Record<string, Members>>;
  readonly cause?: StoredError;
  /** The members of an `AggregateError`. */
  readonly errors?: readonly StoredError[];
}

/** Returns the error that ends an attempt whose handler needs something that was not stored. */
type OnMissing = (what: string) => Error;

const TEXT_CHARACTERS = 16_384;
/** The server keeps 16,384 characters of an error, and an explanation can follow the trace. */
const TRACE_CHARACTERS = 15_000;
const SUMMARY_BYTES = 200;
const CAUSES = 8;
const FIELDS = 32;
/** These members of an HTTP client's errors can contain credentials. */
const PRIVATE_FIELDS = ['config', 'headers', 'options', 'request'];
/** A minifier gives such names to other classes in the next build. */
const MINIFIED_LENGTH = 2;
const STAND_INS = new WeakMap<object, StoredError>();

const knownClass = (name: string): unknown => ({ ...sdkErrors })[name] ?? (globalThis as Members)[name];

function isStorable(value: unknown): boolean {
  try {
    const isPlain =
      typeof value !== 'object' ||
      value === null ||
      Array.isArray(value) ||
      value.constructor?.name === 'Object';
    return isPlain && stringifyJson(value).length <= TEXT_CHARACTERS;
  } catch {
    return false;
  }
}

/** Returns the class of a value, and its bases. */
function classesOf(value: unknown): readonly { readonly name: string }[] {
  const prototype = Object.getPrototypeOf(Object(value)) as object | null;
  return prototype ? [prototype.constructor, ...classesOf(prototype)] : [];
}

/** By its name, because a program can load this package twice. */
export const isErrorOf = (error: unknown, { name }: { readonly name: string }): boolean =>
  classesOf(error).some((one) => one.name === name);

/** Returns an error, its causes, and the members of an `AggregateError`. */
export function causesOf(error: unknown): readonly unknown[] {
  const found = new Set([error]);
  for (const one of found) {
    const { cause, errors } = Object(one) as Partial<AggregateError>;
    for (const next of [cause, ...(Array.isArray(errors) ? (errors as unknown[]) : [])])
      if (next !== undefined && found.size <= CAUSES) found.add(next);
  }
  return [...found];
}

export const isInterruption = (error: unknown): boolean =>
  causesOf(error).some((cause) => isErrorOf(cause, sdkErrors.RunInterrupted));

export const classNameOf = (error: unknown): string =>
  (error as { readonly constructor?: { readonly name?: string } } | undefined)?.constructor?.name || 'Error';

/** Returns the class of an error, and the beginning of its message. */
export function summaryOf(error: unknown): string {
  const text = textOf(error);
  const name = classNameOf(error);
  return beginningOf(text === name ? name : `${name}: ${text}`, SUMMARY_BYTES);
}

/** A long message loses its middle, because the stack follows it. */
export function traceOf(error: unknown): string {
  const causes = causesOf(error);
  const room = Math.floor(TRACE_CHARACTERS / causes.length);
  const texts = causes.map((one) => {
    const [message, { stack }] = [textOf(one), Object(one) as { readonly stack?: unknown }];
    const text =
      typeof stack !== 'string' ? message : stack.includes(message) ? stack : `${message}\n${stack}`;
    return text.length <= room ? text : `${text.slice(0, room / 2)} … ${text.slice(-room / 2)}`;
  });
  return texts.join('\nCaused by: ');
}

export function storedError(error: unknown, depth = 0): StoredError {
  const { name, message, stack, cause } = Object(error) as Partial<Error>;
  const earlier = STAND_INS.get(Object(error) as object);
  if (earlier) return earlier;
  if (typeof stack !== 'string') return { value: isStorable(error) ? error : textOf(error) };
  const classes = classesOf(error).slice(0, -1);
  const members = Object.entries({ ...hiddenMembersOf(error as object), name, stack, ...(error as object) })
    .filter(([key]) => key !== 'cause')
    .slice(0, FIELDS);
  // A library may hide a member because it is secret.
  const isShown = (key: string): boolean =>
    ['name', 'stack'].includes(key) || Object.prototype.propertyIsEnumerable.call(error, key);
  const isField = ([key, value]: readonly [string, unknown]): boolean =>
    !PRIVATE_FIELDS.includes(key) && isShown(key) && isStorable(value);
  const { errors } = error as AggregateError;
  const isWhole =
    depth === 0 && isErrorOf(error, AggregateError) && Array.isArray(errors) && errors.length <= CAUSES;
  return {
    class: classes[0]?.name ?? 'Error',
    classes: classes.map((one) => one.name),
    base: classes.find((one) => knownClass(one.name) === one)?.name ?? 'Error',
    message: `${message}`.slice(0, TEXT_CHARACTERS),
    fields: Object.fromEntries(members.filter(isField)),
    parts: Object.fromEntries(
      members
        .filter((one) => one[1] !== undefined && !isField(one))
        .map(([key, value]) => [key, numbersOf(value)]),
    ),
    ...(isWhole && { errors: errors.map((member) => storedError(member, 2)) }),
    ...(cause !== undefined && depth < 2 && { cause: storedError(cause, depth + 1) }),
  };
}

/** Some public members aren't enumerable, such as the `response` of got's errors. */
function hiddenMembersOf(error: object): Members {
  const members = Object.entries(Object.getOwnPropertyDescriptors(error))
    .filter(([key]) => !key.startsWith('_') && key !== 'message' && key !== 'errors')
    .map(([key, { value }]): [string, unknown] => [key, value]);
  return Object.fromEntries(members);
}

function numbersOf(value: unknown): Members {
  // Their keys are indexes, and listing millions of those would block the event loop.
  if (typeof value === 'string' || ArrayBuffer.isView(value)) return {};
  const found: [string, unknown][] = [];
  for (const key in value as object) {
    const member = (value as Members)[key];
    if (found.length < FIELDS && (Number.isFinite(member) || typeof member === 'boolean'))
      found.push([key, member]);
  }
  return Object.fromEntries(found);
}

export function rebuiltError(
  stored: StoredError,
  listed: NonNullable<OnceOptions['errors']>,
  onMissing: OnMissing,
): unknown {
  const { class: name, base = 'Error', message = '', fields = {}, parts = {} } = stored;
  if (name === undefined) return stored.value;
  const known = knownClass(base);
  const Base =
    typeof known === 'function' && known.prototype instanceof Error ? (known as ErrorClass) : Error;
  const cause = stored.cause && { cause: rebuiltError(stored.cause, listed, onMissing) };
  const error =
    base === 'DOMException' ? new DOMException(message, fields['name'] as string) : new Error(message, cause);
  const standIn = (): ErrorClass => Object.defineProperty(class extends Base {}, 'name', { value: name });
  const exact = listed.find((kind) => kind.name === name) ?? (name === base ? Base : undefined);
  Object.setPrototypeOf(error, (exact ?? standIn()).prototype as object);
  const define = (key: string, value: unknown, enumerable: boolean): unknown =>
    Object.defineProperty(error, key, { value, enumerable, writable: true, configurable: true });
  for (const [key, value] of Object.entries(fields)) define(key, value, key !== 'name' && key !== 'stack');
  for (const [key, numbers] of Object.entries(parts)) {
    const get = (_: Members, member: string | symbol): unknown => {
      if (typeof member === 'symbol' || member in numbers || member === 'toJSON')
        return numbers[member as string];
      throw onMissing(`its member ${key}.${member}`);
    };
    define(key, new Proxy(numbers, { get }), false);
  }
  if (stored.errors)
    define(
      'errors',
      stored.errors.map((member) => rebuiltError(member, listed, onMissing)),
      false,
    );
  STAND_INS.set(error, stored);
  const belongsTo = (kind: ErrorClass): boolean => {
    const { classes = [] } = stored;
    if (knownClass(kind.name) === kind) return false;
    if (classes.length === 0 || classes.some(({ length }) => length <= MINIFIED_LENGTH))
      throw onMissing(`its class ${name}`);
    // The handler may call its methods.
    if (kind.name === name) Object.setPrototypeOf(error, kind.prototype as object);
    return classes.includes(kind.name);
  };
  if (!exact && !matchByName(error, belongsTo)) throw onMissing(`its class ${name}`);
  return error;
}
