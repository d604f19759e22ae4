/** Every copy of the package `@opentelemetry/api` registers the program's tracing here. */
const OPEN_TELEMETRY = Symbol.for('opentelemetry.js.api.1');

type Carrier = Record<string, string | undefined>;

interface Tracing {
  readonly context?: { active(): unknown };
  readonly propagation?: { inject(context: unknown, carrier: Carrier, setter: typeof SETTER): void };
}

const SETTER = {
  set(carrier: Carrier, name: string, value: string): void {
    carrier[name] = value;
  },
};

/** Returns the `traceparent` of the caller's active span. An instrumentation sees only requests, not their calls. */
export function activeTraceparent(): string | undefined {
  const { context, propagation } = (globalThis as { [OPEN_TELEMETRY]?: Tracing })[OPEN_TELEMETRY] ?? {};
  if (context === undefined || propagation === undefined) return undefined;
  const carrier: Carrier = {};
  propagation.inject(context.active(), carrier, SETTER);
  return carrier['traceparent'];
}
