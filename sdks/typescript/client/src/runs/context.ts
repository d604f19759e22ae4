// The context that a handler gets for its run.
import type { Fence } from '../lease/fence.js';
import type { Lease } from '../lease/lease.js';
import type { OutputEvent, RunAnswer, RunMessage, RunTrigger } from './run.js';

/**
 * Calls the function of `once` again after an error, with the same key, before the handler sees that error. If the handler
 * doesn't catch the last error, the run fails.
 */
export interface StepRetry {
  /** The number of calls, including the first one: 1 to 1,000. Default 5. */
  readonly attempts?: number | undefined;
  /** The delay before the second call. It doubles with each further one. Default 1. */
  readonly delaySeconds?: number | undefined;
  /** The limit of that doubling. Default: 60, or `delaySeconds` if that is higher. */
  readonly maxDelaySeconds?: number | undefined;
  /** Returns whether an error is worth another call, or the seconds to wait for it. Default: all errors are. */
  // eslint-disable-next-line @typescript-eslint/no-explicit-any -- As in `Promise.catch`, so that a caller can name its type.
  readonly when?: ((error: any) => boolean | number | null | undefined) | undefined;
}

/** Options of `once`. */
export interface OnceOptions {
  /** With `false`, an attempt throws `OnceInterruptedError` instead of calling the function again. Default true. */
  readonly repeat?: boolean;
  /** The classes of the errors that the handler examines. A replay rebuilds an error of such a class with its prototype. */
  readonly errors?: readonly (abstract new (...values: never[]) => object)[];
  /** Replaces the option `retry` of `serve`. It doesn't apply with `repeat: false`. */
  readonly retry?: StepRetry | undefined;
  /**
   * For frameworks: the result is a checkpoint. No retry policy applies, and a retry from a step keeps it. The call has no span,
   * and no item in the timeline.
   */
  readonly checkpoint?: boolean;
  /** For frameworks: returns the error that the function has turned into its result, for the timeline and the span. */
  readonly caughtError?: (() => unknown) | undefined;
}

/** Options of `emit`. */
export interface EmitOptions extends Pick<OutputEvent, 'step'> {
  /**
   * With `false`, `emit` resolves once the event is in a bounded buffer. It is committed in order, and before any later
   * result, question or end of the run. Use it for tokens. Default true.
   */
  readonly wait?: boolean;
}

/** Options of `ask`. */
export interface AskOptions {
  /** Throws `QuestionTimeoutError` if no answer has come after this time. Default: no limit. */
  readonly timeoutSeconds?: number | undefined;
  /** For frameworks that have stored their state: suspends the handler once it is idle, and leaves the answer to a replay. */
  readonly suspend?: boolean | undefined;
}

/** Options of `receive`. */
export interface ReceiveOptions {
  /** Takes the messages with this topic. Default: those without a topic. */
  readonly topic?: string | undefined;
  /** Returns `[]` if no message has come after this time. With 0 or less, it doesn't wait. Default: no limit. */
  readonly timeoutSeconds?: number | undefined;
}

/** A unit of a framework's work that a replay either runs from its start or skips, such as a node or a tool call. */
export interface RunTask {
  /** Unique within the run, and the same in every attempt. */
  readonly id: string;
  /** A replay of a tool must repeat all its recorded calls before it starts a new one. */
  readonly isTool?: boolean | undefined;
  /** Identifies a parallel branch of the task within this attempt. A call in one branch doesn't handle the error of another. */
  readonly branch?: number | undefined;
}

/** The hook of a framework. Its functions run in the asynchronous context of the calling code. */
export interface RunAdapter {
  /** Returns the task that calls `once`, `ask`, `sleep`, `call` or `receive`. A replay keeps the order of calls within each task. */
  readonly taskOf?: () => RunTask | undefined;
  /** Called at the start of each wait. The function that it returns is called at the end, with the error if there is one. */
  readonly onWait?: () => ((error?: unknown) => void) | undefined;
}

/** Options of `call`, which `send` has too. */
export interface ChildOptions {
  /** Only workers of this agent serve the run. Default: workers without an agent. */
  readonly agent?: string | undefined;
  /** A JSON value for the application. */
  readonly metadata?: unknown;
  /** The run fails after this much time as `running`. Default: no limit. */
  readonly timeoutSeconds?: number | undefined;
}

/** One attempt of a run. */
export interface RunContext<Input = unknown> {
  /** The id of the run. */
  readonly id: string;
  /** The id of the first run among those that `retry` has continued; otherwise `id`. A worker always sets it. */
  readonly firstId?: string;
  /** A random name of the run. Unlike its id, it is never used again. */
  readonly key: string;
  /** Its thread. */
  readonly thread: string;
  /** The JSON value that was sent. */
  readonly input: Input;
  /** The JSON value that was sent for the application. */
  readonly metadata: unknown;
  /** The agent of the run. */
  readonly agent: string | null;
  /** The id of the run that has called this one. */
  readonly parent: string | null;
  /** The topic, if this run is a message that no run has taken; otherwise `null`. A worker always sets it. */
  readonly topic?: string | null;
  /** The firing that has sent the run; otherwise `null`. A worker always sets it. */
  readonly trigger?: RunTrigger | null;
  /** Whether all nodes support messages. If not, `receive` throws an error with the code `not_ready`. A worker always sets it. */
  readonly canReceive?: boolean;
  /** The number of this attempt, from 1. */
  readonly attempt: number;
  /** Whether earlier attempts have left answers or results of `once` that this one has not reached yet. */
  readonly isReplaying: boolean;
  /** The answers so far, by the ids of their questions. */
  readonly answers: ReadonlyMap<string, unknown>;
  /** The namespace of the run. In a pool, it identifies the tenant. */
  readonly namespace: string;
  /** The pattern that the worker serves; `undefined` in the worker of a single namespace. */
  readonly pattern?: string | undefined;
  /**
   * The lease of the thread. Pass it to other writes in the namespace, to fence them. Its token is the commit position of
   * the claim, so a read with it as `minSeq` includes the writes of all earlier attempts.
   */
  readonly lease: Lease;
  /**
   * A fence that holds until the namespace is removed or rewound. Pass it as `lease` to writes after the run. It is
   * `undefined` until all nodes of the cluster have a version above 0.4.0.
   */
  readonly tenancy?: Fence | undefined;
  /** Aborted if the run is stopped, the attempt is closed, or the lease is lost. Pass it on, for example to `fetch`. */
  readonly signal: AbortSignal;
  /** Whether a client has stopped the run. The handler then has 3 seconds to save its work. */
  readonly isStopped: boolean;
  /** Whether the attempt starts no new outermost `once` or `hold`: its worker stops, or it is over. */
  readonly isEnding: boolean;
  /** The `output` events so far that no `restart` has voided, including those of earlier attempts. */
  readonly output: readonly OutputEvent[];

  /** Appends an `output` event, and resolves once it is durable. Concurrent calls share a request, in order. */
  readonly emit: (data: unknown, options?: EmitOptions) => Promise<void>;
  /** Resolves once all output so far is durable. Call it before you store a step that emitted with `wait: false`. */
  readonly flush: () => Promise<void>;
  /**
   * Calls a function with an idempotency key, and stores its JSON result. A repeated name returns that result. If an
   * attempt ends before the result is stored, the next one calls the function again with the same key.
   */
  readonly once: <Result>(
    name: string,
    call: (key: string) => Result | Promise<Result>,
    options?: OnceOptions,
  ) => Promise<Result>;
  /**
   * Returns the answer to a question with this id and data. The handler frees its slot while it waits. If it is suspended
   * first, it starts again after the answer, and its output before this call is not repeated.
   */
  readonly ask: <Answer = unknown>(
    questionId: string,
    data?: unknown,
    options?: AskOptions,
  ) => Promise<Answer>;
  /** Returns the answer that `ask` has last returned for this id, with its author; otherwise the stored one. */
  readonly answerOf: (questionId: string) => RunAnswer | undefined;
  /** Waits like `ask`. The time counts from the first call with this name. After that has returned, the name waits again. */
  readonly sleep: (name: string, seconds: number) => Promise<void>;
  /**
   * Sends a child run, once for each name, and waits like `ask`. Returns its output, or throws
   * `ChildRunError`. Concurrent calls run in parallel.
   */
  readonly call: <Output = unknown>(name: string, input?: unknown, options?: ChildOptions) => Promise<Output>;
  /**
   * Like `Promise.race`, but closes the waits that have lost. Pass the promises of this context, or functions for branches
   * with several steps. Such a branch gets `RunInterrupted` from its wait and from later calls. Effects and children run on.
   *
   * @typeParam Branch - The promises and functions that compete.
   */
  readonly race: <Branch extends PromiseLike<unknown> | (() => unknown)>(
    branches: readonly Branch[],
  ) => Promise<Awaited<Branch extends () => infer Result ? Result : Branch>>;
  /** Calls a function that a shutdown or a suspension lets finish, as it does one of `once`. Its result is not stored. */
  readonly hold: <Result>(work: () => Result | Promise<Result>) => Promise<Result>;
  /** See {@link WorkerRunContext.receive}. A worker always sets it. */
  readonly receive?: WorkerRunContext<Input>['receive'];
  /** See {@link WorkerRunContext.now}. A worker always sets it. */
  readonly now?: () => Date;
  /** See {@link WorkerRunContext.spawn}. A worker always sets it. */
  readonly spawn?: (branch: () => unknown) => void;
  /** For frameworks: sets their hook. Call it at the start of the handler. */
  readonly adapt: (adapter: RunAdapter) => void;
  /** For frameworks that have stored a step: earlier failures no longer count towards `maxAttempts`. */
  readonly progressed: () => void;
  /**
   * For frameworks that continue from a stored step: keeps these events of `output`, and voids the others. Call it before
   * `emit` and `once`. `stepOf` returns the `step` of later events that have none.
   */
  readonly resume: (kept: readonly OutputEvent[], stepOf?: () => string | undefined) => Promise<void>;
}

/** The context that `serve` passes to a handler. */
export interface WorkerRunContext<Input = unknown> extends RunContext<Input> {
  /** The topic, if this run is a message that no run has taken; otherwise `null`. */
  readonly topic: string | null;
  /** The firing that has sent the run; otherwise `null`. */
  readonly trigger: RunTrigger | null;
  /** Whether all nodes support messages. If not, `receive` throws an error with the code `not_ready`. */
  readonly canReceive: boolean;
  /**
   * Takes the messages that are queued behind this run for its agent, as many as fit into a result, and returns them oldest
   * first. It waits like `ask` until there is one. A loop may repeat the name, and a replay gets the same messages. So does
   * another try of a `once` around it.
   *
   * A call that loses a `race` takes nothing, and the next call with its name, topic and timeout keeps its deadline. `Promise.race`
   * leaves its losers open, so they take messages that the handler never reads. So does a `once` that competes directly,
   * because its function runs on; pass `() => run.once(…)` instead.
   *
   * @typeParam Message - The input of the messages.
   */
  readonly receive: <Message = Input>(
    name: string,
    options?: ReceiveOptions,
  ) => Promise<RunMessage<Message>[]>;
  /**
   * For frameworks: if it returns false, no message was queued at its call, so `receive` would take none. It needs no commit,
   * and stores nothing, so a replay can get another result.
   */
  readonly hasQueuedRuns: () => Promise<boolean>;
  /** The names of the effects, children and takes of messages that earlier attempts have stored, and this one has not called yet. */
  readonly unreachedSteps: readonly string[];
  /**
   * Returns the present time: that of the node if it has a test clock, and otherwise that of this machine. A replay gets a
   * later time, so call it within `once` if the next steps depend on it.
   */
  readonly now: () => Date;
  /** Starts a parallel branch. Its error fails the attempt, and the end of the handler ends it. */
  readonly spawn: (branch: () => unknown) => void;
}

/** Processes one attempt of a run. Its JSON result becomes the run's `output`. If it throws, the run is retried. */
export type RunHandler<Input = unknown, Output = unknown, Context = RunContext<Input>> = (
  run: Context,
) => Promise<Output>;

/** The handler of each agent, up to 64. In a `Map`, the key `null` stands for the runs without an agent. */
export type RunHandlers<Input = unknown, Output = unknown, Context = RunContext<Input>> =
  | Readonly<Record<string, RunHandler<Input, Output, Context>>>
  | ReadonlyMap<string | null, RunHandler<Input, Output, Context>>;

interface Storage<Value> {
  run<Result>(value: Value, work: () => Result): Result;
  getStore(): Value | undefined;
}

/** A program can load this package with both `import` and `require`. */
const RUNS = Symbol.for('agentstate.currentRun');
const host = globalThis as {
  [name: symbol]: Storage<unknown> | undefined;
  readonly process?: {
    getBuiltinModule?(name: string): { readonly AsyncLocalStorage: new () => Storage<unknown> } | undefined;
  };
};

/** @internal Returns `undefined` if the runtime has no `AsyncLocalStorage`. */
export function asyncStorage<Value>(name: symbol): Storage<Value> | undefined {
  const hooks = host[name] ? undefined : host.process?.getBuiltinModule?.('node:async_hooks');
  return (host[name] ??= hooks && new hooks.AsyncLocalStorage()) as Storage<Value> | undefined;
}

/** Returns the context anywhere below a handler, and `undefined` elsewhere. The runtime needs `AsyncLocalStorage`. */
export function currentRun<Input = unknown>(): RunContext<Input> | undefined {
  return host[RUNS]?.getStore() as RunContext<Input> | undefined;
}

export function withRun<Result>(context: RunContext, work: () => Result): Result {
  const storage = asyncStorage<RunContext>(RUNS);
  return storage ? storage.run(context, work) : work();
}
