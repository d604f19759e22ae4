// Stores the model calls and tool calls of one `streamText`. After a takeover, the same `streamText` gets the stored results
// up to the interrupted call. Its `stopWhen` and `prepareStep` therefore see the same steps as in the first attempt.
import { PayloadTooLargeError, type RunContext } from '@agentstate/client';
import { segment } from '@agentstate/client/session-log';
import { gateway, type LanguageModel, type ToolExecutionOptions, type ToolSet, wrapLanguageModel } from 'ai';

type ModelResponse = Awaited<ReturnType<ReturnType<typeof wrapLanguageModel>['doStream']>>;
type ModelPart = ModelResponse['stream'] extends ReadableStream<infer Part> ? Part : never;
type Execute = (input: unknown, options: ToolExecutionOptions<unknown>) => unknown;
type ToolOutcome = { readonly output: unknown } | { readonly error: Pick<Error, 'name' | 'message'> };

const TOO_LARGE = { name: 'Error', message: 'The call has returned, but its result is too large to store.' };

export class Recorder {
  private readonly failure = new AbortController();
  /** Aborted if the run is interrupted or a result can't be stored. `streamText` would pass that error to the model. */
  readonly signal: AbortSignal;
  private readonly calls: Promise<unknown>[] = [];
  /** Approved tools run before the first step. */
  private step = -1;

  /** `round` numbers the calls of `streamText` in a run. Each approval starts another. */
  constructor(
    private readonly run: RunContext,
    private readonly round: number,
  ) {
    this.signal = AbortSignal.any([run.signal, this.failure.signal]);
  }

  fail(error: unknown): void {
    this.failure.abort(error);
  }

  /** Waits until the calls that have started are stored or have failed. */
  async settle(): Promise<void> {
    await Promise.allSettled(this.calls);
  }

  model(given: LanguageModel, step: number): LanguageModel {
    this.step = step;
    const provider = globalThis.AI_SDK_DEFAULT_PROVIDER ?? gateway;
    return wrapLanguageModel({
      model: typeof given === 'string' ? provider.languageModel(given) : given,
      middleware: { wrapStream: ({ doStream }) => this.stream(`model/${this.round}/${step}`, doStream) },
    });
  }

  tools<Tools extends ToolSet>(tools: Tools): Tools {
    const entries = Object.entries(tools).map(([name, tool]) => {
      const execute = tool.execute?.bind(tool) as Execute | undefined;
      if (!execute) return [name, tool];
      const isGenerator = Object.prototype.toString.call(execute) === '[object AsyncGeneratorFunction]';
      const recorded: Execute = (input, options) =>
        isGenerator ? this.callWithProgress(execute, input, options) : this.call(execute, input, options);
      return [name, { ...tool, execute: recorded }];
    });
    return Object.fromEntries(entries) as Tools;
  }

  /** Passes the response on as it arrives. Its `finish` starts the tools, so that part waits until the response is stored. */
  private stream(name: string, request: () => PromiseLike<ModelResponse>): Promise<ModelResponse> {
    const { stream, controller } = channel<ModelPart>();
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
      this.once(name, record)
        .then((parts) => {
          for (const part of parts) if (!isLive || part.type === 'finish') controller.enqueue(revived(part));
          resolve({ stream });
        })
        .catch((error: Error) => (isLive ? controller.enqueue({ type: 'error', error }) : reject(error)))
        .then(() => controller.close())
        // `streamText` has cancelled the stream.
        .catch(() => undefined);
    });
  }

  private async call(
    execute: Execute,
    input: unknown,
    options: ToolExecutionOptions<unknown>,
    onProgress?: (output: unknown) => void,
  ): Promise<unknown> {
    const name = `tool/${this.round}/${this.step}/${segment(options.toolCallId)}`;
    let thrown: unknown;
    const outcome = await this.once<ToolOutcome>(name, async () => {
      try {
        let output = await execute(input, options);
        if (isAsyncIterable(output)) for await (const next of output) onProgress?.((output = next));
        return { output };
      } catch (error) {
        // The next worker repeats an interrupted call.
        this.signal.throwIfAborted();
        const { name, message } =
          (thrown = error) instanceof Error ? (error as Error) : new Error(String(error));
        return { error: { name, message } };
      }
    }).catch((error: unknown) => {
      if (!(error instanceof PayloadTooLargeError)) throw error;
      return this.once<ToolOutcome>(name, () => Promise.resolve({ error: TOO_LARGE }));
    });
    if ('error' in outcome) throw (thrown as Error | undefined) ?? Object.assign(new Error(), outcome.error);
    return outcome.output;
  }

  /** A tool that is a generator yields preliminary results. Only the last one is stored. */
  private async *callWithProgress(
    execute: Execute,
    input: unknown,
    options: ToolExecutionOptions<unknown>,
  ): AsyncGenerator<unknown> {
    const { stream, controller } = channel<unknown>();
    const result = this.call(execute, input, options, (output) => controller.enqueue(output));
    const close = (): void => controller.close();
    result.then(close, close);
    yield* stream.values({ preventCancel: true });
    yield await result;
  }

  /** Stores a result as JSON text, because the server would replace half of a surrogate pair. */
  private async once<Result>(name: string, work: () => Promise<Result>): Promise<Result> {
    let hasWorkFailed = false;
    const call = this.run.once(name, () =>
      work()
        .then((result) => JSON.stringify(result))
        .catch((error: unknown) => {
          hasWorkFailed = true;
          throw error;
        }),
    );
    this.calls.push(call);
    try {
      return JSON.parse(await call) as Result;
    } catch (error) {
      if (!hasWorkFailed && !(error instanceof PayloadTooLargeError)) this.fail(error);
      throw error;
    }
  }
}

function channel<Item>(): {
  stream: ReadableStream<Item>;
  controller: ReadableStreamDefaultController<Item>;
} {
  let controller!: ReadableStreamDefaultController<Item>;
  const stream = new ReadableStream<Item>({ start: (given) => void (controller = given) });
  return { stream, controller };
}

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
