// The errors of handlers as JSON and as text.
import * as sdkErrors from '../errors.js';
import { stringifyJson } from '../json.js';
import { textOf } from '../work.js';

export type ErrorClass = abstract new (...parameters: never[]) => Error;

export interface StoredError {
  /** Absent if the thrown value was no `Error`; it is then `value`. */
  readonly class?: string;
  readonly value?: unknown;
  /** Whether the class is that of the runtime or the SDK. */
  readonly is_known?: boolean;
  readonly message?: string;
  readonly fields?: Readonly<Record<string, unknown>>;
  readonly cause?: StoredError;
}

const TEXT_CHARACTERS = 16_384;
const CAUSES = 8;
const STAND_INS = new WeakMap<object, Error>();

const knownClass = (name: string): unknown =>
  ({ ...sdkErrors })[name] ?? (globalThis as Record<string, unknown>)[name];

function isStorable(value: unknown): boolean {
  try {
    return stringifyJson(value).length <= TEXT_CHARACTERS;
  } catch {
    return false;
  }
}

/** Returns an error whose class can be examined. */
export const withoutTrap = (error: unknown): unknown => STAND_INS.get(error as object) ?? error;

/** Returns an error, its causes, and the members of an `AggregateError`. */
export function causesOf(error: unknown): readonly unknown[] {
  const found = new Set([withoutTrap(error)]);
  for (const one of found) {
    const { cause, errors } = Object(one) as Partial<AggregateError>;
    for (const next of [cause, ...(Array.isArray(errors) ? (errors as unknown[]) : [])])
      if (next !== undefined && found.size <= CAUSES) found.add(withoutTrap(next));
  }
  return [...found];
}

export function traceOf(error: unknown): string {
  const texts = causesOf(error).map((one) => {
    const [message, { stack }] = [textOf(one), Object(one) as { readonly stack?: unknown }];
    return typeof stack !== 'string' ? message : stack.includes(message) ? stack : `${message}\n${stack}`;
  });
  return texts.map((text) => text.slice(0, TEXT_CHARACTERS / texts.length)).join('\nCaused by: ');
}

export function storedError(thrown: unknown, depth = 0): StoredError {
  const error = withoutTrap(thrown);
  const { name, message, stack, cause } = Object(error) as Partial<Error>;
  if (typeof stack !== 'string') return { value: isStorable(error) ? error : textOf(error) };
  const { constructor } = error as Error;
  const fields = Object.entries({ ...(error as object), name, stack });
  return {
    class: constructor.name,
    // Another realm, such as that of a test runner, has its own built-in classes.
    is_known:
      knownClass(constructor.name) === constructor || `${constructor.toString()}`.includes('[native code]'),
    message: `${message}`.slice(0, TEXT_CHARACTERS),
    fields: Object.fromEntries(
      fields.filter(([key, value], at) => at < 32 && key !== 'cause' && isStorable(value)),
    ),
    ...(cause !== undefined && depth < 2 && { cause: storedError(cause, depth + 1) }),
  };
}

/**
 * JavaScript can't find a class by its name. Without the class, a handler takes the same path unless it uses `instanceof`.
 * That then throws the result of `onUnknown`.
 */
export function rebuiltError(
  stored: StoredError,
  classes: readonly ErrorClass[],
  onUnknown: (name: string) => Error,
): unknown {
  const { class: name, message = '', fields = {} } = stored;
  if (name === undefined) return stored.value;
  const found = classes.find((one) => one.name === name) ?? (stored.is_known ? knownClass(name) : undefined);
  const cause = stored.cause && { cause: rebuiltError(stored.cause, classes, onUnknown) };
  const isDom = found === DOMException;
  const error = isDom ? new DOMException(message, `${fields['name'] as string}`) : new Error(message, cause);
  const standIn = (): unknown => Object.defineProperty(class extends Error {}, 'name', { value: name });
  Object.setPrototypeOf(
    error,
    ((typeof found === 'function' ? found : standIn()) as ErrorClass).prototype as object,
  );
  for (const [key, value] of Object.entries(fields)) {
    const enumerable = key !== 'name' && key !== 'stack';
    Object.defineProperty(error, key, { value, enumerable, writable: true, configurable: true });
  }
  if (typeof found === 'function') return error;
  const trapped = new Proxy(error, {
    getPrototypeOf(): never {
      throw onUnknown(name);
    },
  });
  STAND_INS.set(trapped, error);
  return trapped;
}
