// Without the option `errors`, a replay has only the name of an error's class. But each class of errors inherits
// `Error[Symbol.hasInstance]`, so `instanceof` can compare names. That has no effect on errors that were not rebuilt.
import { TemporaryPatch } from './temporary-patch.js';

/** Decides whether a rebuilt error belongs to a class. */
type Matcher = (kind: new () => Error) => boolean;

const MATCHERS = new WeakMap<object, Matcher>();

let removeInstalled: (() => void) | undefined;
const patch = new TemporaryPatch(() => removeInstalled?.());

/** Returns `false` if the runtime has frozen `Error`. */
export function matchByName(error: Error, matcher: Matcher): boolean {
  MATCHERS.set(error, matcher);
  patch.keepFor(error);
  removeInstalled ??= install();
  return removeInstalled !== undefined;
}

function install(): (() => void) | undefined {
  const usual = Error[Symbol.hasInstance];
  const earlier = Object.getOwnPropertyDescriptor(Error, Symbol.hasInstance);
  function hasInstance(this: new () => Error, value: object): boolean {
    return usual.call(this, value) || MATCHERS.get(value)?.(this) === true;
  }
  const property = { value: hasInstance, configurable: true, writable: true };
  if (!Reflect.defineProperty(Error, Symbol.hasInstance, property)) return undefined;
  return () => {
    // Another patch has wrapped this one.
    if (Error[Symbol.hasInstance] !== hasInstance) return;
    if (earlier) Reflect.defineProperty(Error, Symbol.hasInstance, earlier);
    else Reflect.deleteProperty(Error, Symbol.hasInstance);
    removeInstalled = undefined;
  };
}
