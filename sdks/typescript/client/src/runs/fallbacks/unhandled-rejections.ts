// An interruption or the error of a call can end a branch that nothing awaits, such as `void run.sleep(…).then(…)`. That must
// not end the process with all its runs, neither by default nor through a listener of the application. Only a wrapper around
// `process.emit` can hide a rejection from those listeners. All other events pass through it.
import { RunInterrupted } from '../../errors.js';
import { causesOf, isErrorOf } from '../stored-errors.js';
import { TemporaryPatch } from './temporary-patch.js';

type Emit = (event: string, ...values: unknown[]) => boolean;

/** A wrapper has the function that it has replaced. A program can load this package twice. */
const WRAPPED = Symbol.for('agentstate.wrappedEmit');

const { process } = globalThis as { readonly process?: { emit?: Emit & { [WRAPPED]?: Emit } } };

/** Each copy of this package needs its own wrapper, because it has its own reports. */
const WRAPPERS = new WeakSet<Emit>();

const patch = new TemporaryPatch(() => {
  const original = process?.emit && WRAPPERS.has(process.emit) ? process.emit[WRAPPED] : undefined;
  if (process && original) process.emit = original;
});

type Report = (rejection: unknown) => void;

const REPORTS = new WeakMap<object, Report>();
/** A function can also throw a string. */
const REPORTS_OF_PRIMITIVES = new Map<unknown, WeakRef<Report>>();

const isObject = (value: unknown): value is object => Object(value) === value;

/** Call it before each use of the error, because packages such as signal-exit replace the wrapper. */
export function ignoreIfUnhandled(interruption: Error): Error {
  wrapEmitFor(interruption);
  return interruption;
}

/** Passes a rejection that this error causes to a function. For a primitive, that lasts while the function is in memory. */
export function reportIfUnhandled(error: unknown, report: Report): void {
  if (isObject(error)) REPORTS.set(error, report);
  else REPORTS_OF_PRIMITIVES.set(error, new WeakRef(report));
  for (const [primitive, reference] of REPORTS_OF_PRIMITIVES)
    if (!reference.deref()) REPORTS_OF_PRIMITIVES.delete(primitive);
  wrapEmitFor(isObject(error) ? error : report);
}

function wrapEmitFor(user: object): void {
  if (!process?.emit) return;
  patch.keepFor(user);
  let emit: typeof process.emit | undefined = process.emit;
  while (emit && !WRAPPERS.has(emit)) emit = emit[WRAPPED];
  if (!emit) process.emit = wrapperOf(process.emit);
}

function isHandled(rejection: unknown): boolean {
  for (const cause of causesOf(rejection)) {
    const report = isObject(cause) ? REPORTS.get(cause) : REPORTS_OF_PRIMITIVES.get(cause)?.deref();
    report?.(rejection);
    if (report || isErrorOf(cause, RunInterrupted)) return true;
  }
  return false;
}

function wrapperOf(emit: Emit): Emit {
  const wrapper: Emit = (event, ...values) =>
    (event === 'unhandledRejection' && isHandled(values[0])) || emit.call(process, event, ...values);
  WRAPPERS.add(wrapper);
  return Object.assign(wrapper, { [WRAPPED]: emit });
}
