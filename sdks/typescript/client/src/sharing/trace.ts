/** Every copy of the package `@opentelemetry/api` registers the program's tracing here. */
const OPEN_TELEMETRY = Symbol.for('opentelemetry.js.api.1');

type Carrier = Record<string, string | undefined>;

/** The parts of the OpenTelemetry API that workers use. */
export interface Span {
  isRecording(): boolean;
  setAttribute(name: string, value: string): void;
  setStatus(status: { readonly code: number; readonly message: string }): void;
  recordException(error: Required<Pick<Error, 'name' | 'message' | 'stack'>>): void;
  end(timeMs?: number): void;
}

interface SpanOptions {
  readonly attributes: Readonly<Record<string, string | number | undefined>>;
  readonly startTime?: number;
  /** The span starts a trace, whatever span is active. */
  readonly root?: boolean;
}

export interface Tracer {
  startSpan(name: string, options: SpanOptions, context: unknown): Span;
  startActiveSpan<Result>(name: string, options: SpanOptions, work: (span: Span) => Result): Result;
}

interface Tracing {
  readonly trace?: { getTracer(name: string): Tracer };
  readonly context?: { active(): unknown; with<Result>(context: unknown, work: () => Result): Result };
  readonly propagation?: {
    inject(context: unknown, carrier: Carrier, setter: typeof SETTER): void;
    extract(context: unknown, carrier: Carrier, getter: typeof GETTER): unknown;
  };
}

const SETTER = {
  set(carrier: Carrier, name: string, value: string): void {
    carrier[name] = value;
  },
};

const GETTER = {
  get: (carrier: Carrier, name: string): string | undefined => carrier[name],
  keys: (carrier: Carrier): string[] => Object.keys(carrier),
};

const tracing = (): Tracing => (globalThis as { [OPEN_TELEMETRY]?: Tracing })[OPEN_TELEMETRY] ?? {};

/** Returns `undefined` unless the program has registered a tracer provider. */
export const tracerOf = (library: string): Tracer | undefined => tracing().trace?.getTracer(library);

export const activeContext = (): unknown => tracing().context?.active();

/** Makes a span of another process the parent of the spans that a function starts. */
export function withTraceparent<Result>(traceparent: string | null, work: () => Result): Result {
  const { context, propagation } = tracing();
  if (traceparent === null || context === undefined || propagation === undefined) return work();
  return context.with(propagation.extract(context.active(), { traceparent }, GETTER), work);
}

/** Returns the `traceparent` of the caller's active span. An instrumentation sees only requests, not their calls. */
export function activeTraceparent(): string | undefined {
  const { context, propagation } = tracing();
  if (context === undefined || propagation === undefined) return undefined;
  const carrier: Carrier = {};
  propagation.inject(context.active(), carrier, SETTER);
  return carrier['traceparent'];
}

/** The handler of a run continues the trace of its sender. */
export function traceHeaders(): Record<string, string> {
  const traceparent = activeTraceparent();
  return traceparent === undefined ? {} : { traceparent };
}
