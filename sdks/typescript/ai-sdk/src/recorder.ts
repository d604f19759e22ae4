// Stores the model calls and tool calls of one `streamText`. After a takeover, the same `streamText` gets the stored results
// up to the interrupted call. Its `stopWhen` and `prepareStep` therefore see the same steps as in the first attempt.
import { type RunContext, RunInterrupted, type StepRetry } from '@agentstate/client';
import { isErrorForWorker, type WorkUnit, segment } from '@agentstate/client/session-log';
import {
  APICallError,
  gateway,
  type LanguageModel,
  type TextStreamPart,
  type ToolExecutionOptions,
  type ToolSet,
  wrapLanguageModel,
} from 'ai';
import type { Files } from './files.js';
import type { Timeouts } from './timeouts.js';
import type { Work } from './work.js';

type ModelResponse = Awaited<ReturnType<ReturnType<typeof wrapLanguageModel>['doStream']>>;
type ModelPart = ModelResponse['stream'] extends ReadableStream<infer Part> ? Part : never;
type Execute = (input: unknown, options: ToolExecutionOptions<unknown>) => unknown;
type ToolOutcome = { readonly output: unknown } | { readonly error: Pick<Error, 'name' | 'message'> };
export type Progress = Extract<TextStreamPart<ToolSet>, { type: 'tool-result' }>;

const MAX_RESULT_CHARACTERS = 32 * 2 ** 20;

/** The name under which the model's response is stored. */
export const responseOf = (round: number, step: number): string => `model/${round}/${step}`;

export class Recorder {
  /** Whether a tool has started since the last request to the model. */
  hasStartedTools = false;
  private readonly failure = new AbortController();
  /** Aborted if the run is interrupted or a result can't be stored. `streamText` would pass that error to the model. */
  readonly signal: AbortSignal;
  private readonly calls: Promise<unknown>[] = [];
  /** Approved tools run before the first step. */
  private step = -1;
  /** Whether the attempt was ending when the model had responded. The tools of a step start together, or not at all. */
  private isTooLateForTools = false;

  /** `round` numbers the calls of `streamText` in a run. `ended` is aborted if this call has failed or timed out. */
  constructor(
    private readonly run: RunContext,
    private readonly work: Work,
    private readonly files: Files,
    private readonly round: number,
    private readonly ended: AbortSignal,
    private readonly retry: StepRetry | undefined,
    private readonly onProgress: (progress: Progress) => void,
  ) {
    this.signal = AbortSignal.any([run.signal, this.failure.signal]);
  }

  fail(error: unknown): void {
    this.failure.abort(error);
  }

  /** Waits until the calls that have started are stored or have failed. */
  async settle(): Promise<void> {
    // The loop also finds the calls that start during it.
    for (const call of this.calls) await call.catch(() => undefined);
  }

  model(given: LanguageModel, step: number): LanguageModel {
    this.step = step;
    const provider = globalThis.AI_SDK_DEFAULT_PROVIDER ?? gateway;
    return wrapLanguageModel({
      model: typeof given === 'string' ? provider.languageModel(given) : given,
      middleware: { wrapStream: ({ doStream }) => this.stream(responseOf(this.round, step), doStream) },
    });
  }

  tools<Tools extends ToolSet>(tools: Tools, timeouts: Timeouts): Tools {
    const entries = Object.entries(tools).map(([name, tool]) => {
      const execute = tool.execute?.bind(tool) as Execute | undefined;
      if (!execute) return [name, tool];
      const recorded: Execute = (input, options) => {
        const { toolCallId } = options;
        const call = { type: 'tool-result', toolCallId, toolName: name, input, preliminary: true } as const;
        return this.call(toolCallId, (unit) => {
          const abortSignal = timeouts.signalOf(name, unit, options.abortSignal);
          return outputOf(execute(input, { ...options, abortSignal }), (output) =>
            this.onProgress({ ...call, output }),
          );
        });
      };
      return [name, { ...tool, execute: recorded }];
    });
    return Object.fromEntries(entries) as Tools;
  }

  /** Passes the response on as it arrives. Its `finish` starts the tools, so that part waits until the response is stored. */
  private stream(name: string, request: () => PromiseLike<ModelResponse>): Promise<ModelResponse> {
    let controller!: ReadableStreamDefaultController<ModelPart>;
    const stream = new ReadableStream<ModelPart>({ start: (given) => void (controller = given) });
    this.hasStartedTools = false;
    return new Promise((resolve, reject) => {
      let isLive = false;
      const record = async (): Promise<ModelPart[]> => {
        const response = await request();
        isLive = true;
        resolve({ ...response, stream });
        const parts: ModelPart[] = [];
        for await (const part of response.stream) {
          if (part.type === 'error') throw part.error;
          if (part.type !== 'finish') controller.enqueue(part);
          addPart(parts, part);
        }
        return parts;
      };
      this.response(name, record)
        .then(async (parts) => {
          this.isTooLateForTools = this.run.isEnding;
          resolve({ stream });
          for (const part of parts) {
            // The chunks that tools emit must follow those of a replayed response.
            if (!isLive && part.type === 'finish') await afterStreams();
            if (!isLive || part.type === 'finish') controller.enqueue(revived(part));
          }
        })
        .catch((error: Error) => (isLive ? controller.enqueue({ type: 'error', error }) : reject(error)))
        .then(() => controller.close())
        // `streamText` has cancelled the stream.
        .catch(() => undefined);
    });
  }

  /** A failed request is stored without parts. `once` would replay its error, whose class and secrets it can't keep. */
  private async response(name: string, record: () => Promise<ModelPart[]>): Promise<ModelPart[]> {
    for (let failures = 0; ; failures++) {
      const live: { isRequested?: true; error?: unknown } = {};
      const request = (): Promise<ModelPart[]> => {
        live.isRequested = true;
        return this.unlessEnded(record()).catch((error: unknown) => {
          this.signal.throwIfAborted();
          live.error = error;
          return [];
        });
      };
      const caughtError = (): unknown => ('error' in live ? withoutSecrets(live.error) : undefined);
      const step = failures === 0 ? name : `${name}/${failures}`;
      const parts = await this.once(step, this.run.isEnding, request, caughtError);
      if ('error' in live) throw live.error;
      if (parts.length > 0 || live.isRequested) return parts;
    }
  }

  private async call(toolCallId: string, execute: (unit: WorkUnit) => Promise<unknown>): Promise<unknown> {
    const name = `tool/${this.round}/${this.step}/${segment(toolCallId)}`;
    const callTool = (): Promise<unknown> =>
      this.work.inTool(name, (unit) => this.unlessEnded(execute(unit)));
    let thrown: unknown;
    const record = async (): Promise<ToolOutcome> => {
      this.hasStartedTools = true;
      try {
        return { output: await (this.retry ? this.tries(`${name}/tries`, callTool) : callTool()) };
      } catch (error) {
        // The next attempt repeats an interrupted call.
        this.signal.throwIfAborted();
        if (isErrorForWorker(error)) throw error;
        thrown = error;
        return { error: storedErrorOf(error) };
      }
    };
    const outcome = await this.once(name, this.isTooLateForTools, record, () => thrown);
    if ('error' in outcome) throw (thrown as Error | undefined) ?? Object.assign(new Error(), outcome.error);
    return outcome.output;
  }

  /** The tries are an effect inside that of the call, which stores their last error as its result. */
  private async tries(name: string, callTool: () => Promise<unknown>): Promise<unknown> {
    const { run, files, retry, ended } = this;
    const store = async (): Promise<string> => {
      ended.throwIfAborted();
      return JSON.stringify(await files.shrink({ output: await callTool() }));
    };
    const text = await this.unlessEnded(run.once(name, store, { retry }));
    return ((await files.expand(JSON.parse(text))) as { readonly output: unknown }).output;
  }

  /** After a timeout, the run must not wait for a call that ignores its signal. */
  private unlessEnded<Result>(work: Promise<Result>): Promise<Result> {
    const { ended } = this;
    return new Promise((resolve, reject) => {
      const abandon = (): void => reject(ended.reason as Error);
      if (ended.aborted) abandon();
      ended.addEventListener('abort', abandon);
      void work.then(resolve, reject).finally(() => ended.removeEventListener('abort', abandon));
    });
  }

  /** Stores a result as JSON text, because the server would replace half of a surrogate pair. Any error ends the attempt. */
  private async once<Result>(
    name: string,
    isTooLate: boolean,
    work: () => Promise<Result>,
    caughtError: () => unknown,
  ): Promise<Result> {
    const { run, files } = this;
    let finished: { readonly result: Result } | undefined;
    // The retry policy of the worker also repeats a failed write of files. A second response would join the first one.
    const encode = async (): Promise<string> => {
      finished ??= { result: await work() };
      return JSON.stringify(await files.shrink(finished.result));
    };
    const store = async (): Promise<unknown> => {
      if (isTooLate) throw new RunInterrupted(`run ${JSON.stringify(run.id)} continues in another attempt`);
      const { results } = this.work;
      const text = results.get(name) ?? run.once(name, encode, { caughtError });
      results.set(name, text);
      return files.expand(JSON.parse(await text));
    };
    const call = this.work.hold(store);
    this.calls.push(call);
    try {
      return (await call) as Result;
    } catch (error) {
      // The other tools of the step finish first, so that the next attempt doesn't repeat them.
      await this.settle();
      await afterStreams();
      this.fail(error);
      throw error;
    }
  }
}

/** The message of a provider can quote a key, so the timeline and the span get only the status. */
function withoutSecrets(error: unknown): Error {
  const status = APICallError.isInstance(error) ? error.statusCode : undefined;
  return new Error(
    `the request to the model has failed${status === undefined ? '' : ` with status ${status}`}`,
  );
}

/**
 * Returns the fields of an error that gives the model the same text as the thrown value. The AI SDK sends a string as it is, an
 * error's `toString()`, and other values as JSON. The text of an error without a name is its message.
 */
function storedErrorOf(thrown: unknown): Pick<Error, 'name' | 'message'> {
  if (thrown instanceof Error) {
    const { name, message } = thrown;
    return thrown.toString === Error.prototype.toString
      ? { name, message }
      : { name: '', message: String(thrown) };
  }
  if (typeof thrown === 'string') return { name: '', message: thrown };
  try {
    return { name: '', message: JSON.stringify(thrown ?? undefined) ?? 'unknown error' };
  } catch {
    // The tool has run, so even a value without JSON must be stored.
    return { name: '', message: 'unknown error' };
  }
}

/** A tool that returns an async iterable yields preliminary results. Only the last one is stored. */
async function outputOf(returned: unknown, onProgress: (output: unknown) => void): Promise<unknown> {
  const value = await returned;
  let output = isAsyncIterable(value) ? undefined : value;
  if (isAsyncIterable(value)) for await (output of value) onProgress(output);
  if (JSON.stringify({ output }).length <= MAX_RESULT_CHARACTERS) return output;
  throw new Error('The call has returned, but its result is too large to store.');
}

/** Lets the streams of `streamText` pass on the parts that they have. */
const afterStreams = (): Promise<void> => new Promise((resolve) => setTimeout(resolve));

const isAsyncIterable = (value: unknown): value is AsyncIterable<unknown> =>
  Symbol.asyncIterator in Object(value);

/** Joins consecutive deltas, whose JSON is many times longer than their text. */
function addPart(parts: ModelPart[], part: ModelPart): void {
  const last = parts.at(-1);
  if (part.type === 'raw' || part.type === 'ping') return;
  if ('delta' in part && last?.type === part.type && last.id === part.id && !part.providerMetadata)
    parts[parts.length - 1] = { ...last, delta: last.delta + part.delta };
  else if (isFile(part) && part.data.type === 'data' && typeof part.data.data !== 'string')
    parts.push({ ...part, data: { type: 'data', data: Buffer.from(part.data.data).toString('base64') } });
  else parts.push(part);
}

/** Restores the values that JSON has turned into strings. */
function revived(part: ModelPart): ModelPart {
  if (part.type === 'response-metadata' && part.timestamp)
    return { ...part, timestamp: new Date(part.timestamp) };
  if (isFile(part) && part.data.type === 'url')
    return { ...part, data: { ...part.data, url: new URL(part.data.url) } };
  return part;
}

const isFile = (part: ModelPart): part is Extract<ModelPart, { type: 'file' | 'reasoning-file' }> =>
  part.type === 'file' || part.type === 'reasoning-file';
