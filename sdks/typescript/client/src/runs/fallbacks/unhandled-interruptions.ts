// An interruption can end a branch that nothing awaits, such as `void run.sleep(…).then(…)`. That must not end the
// process with all its runs, neither by default nor through a listener of the application. Only a wrapper around
// `process.emit` can hide a rejection from those listeners. All other events pass through it.
import { RunInterrupted } from '../../errors.js';
import { causesOf, isErrorOf } from '../stored-errors.js';
import { TemporaryPatch } from './temporary-patch.js';

type Emit = (event: string, ...values: unknown[]) => boolean;

/** A wrapper has the function that it has replaced. A program can load this package twice. */
const WRAPPED = Symbol.for('agentstate.wrappedEmit');

const { process } = globalThis as { readonly process?: { emit?: Emit & { [WRAPPED]?: Emit } } };

const patch = new TemporaryPatch(() => {
  const original = process?.emit?.[WRAPPED];
  if (original) process.emit = original;
});

/** Call it before each use of the error, because packages such as signal-exit replace the wrapper. */
export function ignoreIfUnhandled(interruption: Error): Error {
  const emit = process?.emit;
  if (!emit) return interruption;
  patch.keepFor(interruption);
  if (!emit[WRAPPED]) process.emit = wrapperOf(emit);
  return interruption;
}

function wrapperOf(emit: Emit): Emit {
  const wrapper: Emit = (event, ...values) => {
    const isInterruption =
      event === 'unhandledRejection' && causesOf(values[0]).some((cause) => isErrorOf(cause, RunInterrupted));
    return isInterruption || emit.call(process, event, ...values);
  };
  return Object.assign(wrapper, { [WRAPPED]: emit });
}
