// Gets the error of a function tool before the tool's `errorFunction` turns it into text.
//
// `tool()` keeps `execute` and `errorFunction` in a closure, and no hook or guardrail gets the error. The only access is the
// call of `Promise.catch` that connects the two, which `invoke` makes before it returns.
import { RunContext, tool } from '@openai/agents-core';

/** Returns the text for the model, or throws if the tool has no `errorFunction`. */
export type Format = (error: unknown) => unknown;
type Catch = (this: Promise<unknown>, onError?: Format | null) => Promise<unknown>;

function withCatch<Result>(replace: (handler: Format) => Format, call: () => Result): Result {
  const original = Reflect.get(Promise.prototype, 'catch') as Catch;
  const replacement: Catch = function (onError) {
    return original.call(this, typeof onError === 'function' ? replace(onError) : onError);
  };
  Reflect.set(Promise.prototype, 'catch', replacement);
  try {
    return call();
  } finally {
    Reflect.set(Promise.prototype, 'catch', original);
  }
}

/** All tools have the same handler. Its source distinguishes it from the handlers of the application. */
function sourceOfHandler(): string | undefined {
  const parameters = { type: 'object', properties: {}, required: [], additionalProperties: false } as const;
  const probe = tool({
    name: 'check',
    description: '',
    parameters: { ...parameters, required: [] },
    execute: () => '',
  });
  const handlers: Format[] = [];
  const note = (handler: Format): Format => (handlers.push(handler), handler);
  void withCatch(note, () => probe.invoke(new RunContext(), '{}'));
  return handlers.length === 1 ? String(handlers[0]) : undefined;
}

const HANDLER = sourceOfHandler();
export const canInterceptErrors: boolean = HANDLER !== undefined;

/** `invoke` calls that method of a tool. `onError` replaces the tool's own handling of an error. */
export function interceptError<Result>(
  invoke: () => Result,
  onError: (error: unknown, format: Format) => unknown,
): Result {
  return withCatch(
    (handler) => (String(handler) === HANDLER ? (error) => onError(error, handler) : handler),
    invoke,
  );
}
