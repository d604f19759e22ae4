// Continues the SDK's loop from its last checkpoint.
//
// A checkpoint is a `RunState` with the change that the session lacks. It is stored before each further model call, and
// before approvals. The SDK has no state between these points, so the model's response and the results of tools are stored
// separately. The next attempt passes them to the SDK again.
import { randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import {
  ChildRunError,
  QuestionTimeoutError,
  type RunContext,
  RunFailed,
  RunInterrupted,
  type StepRetry,
} from '@agentstate/client';
import { isErrorForWorker, WorkUnit } from '@agentstate/client/session-log';
import * as sdk from '@openai/agents-core';
import type { HeldSession, Write } from './held-session.js';
import { intercept } from './interception.js';
import { type AnyAgent, isPaused, type State, withoutResponse } from './private-names.js';
import { Progress } from './progress.js';
import { ToolCalls } from './tool-calls.js';
import { unwrapped } from './tool-errors.js';

const REJECTED_STATUSES: unknown[] = [400, 404, 413, 422];
/** The SDK wraps these errors of a tool, but the worker needs them unchanged. */
const ERRORS_OF_WAITS = [ChildRunError, QuestionTimeoutError].map(({ name }) => name);
const FINAL_ERRORS = [
  sdk.UserError,
  sdk.MaxTurnsExceededError,
  sdk.ModelRefusalError,
  sdk.InputGuardrailTripwireTriggered,
  sdk.OutputGuardrailTripwireTriggered,
  sdk.ToolInputGuardrailTripwireTriggered,
  sdk.ToolOutputGuardrailTripwireTriggered,
];

interface Fields {
  /** The number of checkpoints. */
  readonly step: number;
  /** The number of `output` events that belong to stored work. */
  readonly events: number;
  readonly state: unknown;
  readonly context: unknown;
  readonly write: Write;
  /** The write of the last wait, which is undone before the next write. */
  readonly provisional: { readonly id: string; readonly write: Write };
  readonly output: unknown;
  readonly response: sdk.StreamEventResponseCompleted;
  readonly results: readonly { readonly call: sdk.FunctionCallItem; readonly text: string }[];
}

/** Keeps the application's context out of the `RunState`, because it may not be JSON. */
class Context extends sdk.RunContext {
  override toJSON(): ReturnType<sdk.RunContext['toJSON']> {
    return { ...super.toJSON(), context: {} };
  }
}

export class Attempt {
  private readonly progress: Progress<Fields>;
  private readonly runner: sdk.Runner;
  private readonly agent: AnyAgent;
  private readonly root = new WorkUnit();
  private readonly calls: ToolCalls;
  /** A wait can end while its provisional write is under way. */
  private writingProvisional: Promise<void> | undefined;
  private context: unknown;
  private result: Promise<sdk.StreamedRunResult<unknown, AnyAgent>> | undefined;
  /** Whether the SDK is past the last checkpoint. */
  private hasAdvanced = false;
  private isInModelCall = false;

  constructor(
    private readonly run: RunContext<string | sdk.AgentInputItem[]>,
    agent: AnyAgent,
    private readonly session: HeldSession,
    config: Partial<sdk.RunConfig>,
    retry: StepRetry | undefined,
  ) {
    this.progress = new Progress(run);
    this.calls = new ToolCalls(run, this.root, retry, {
      step: () => this.step,
      stored: () => this.progress.fields.results ?? [],
      // The next checkpoint throws the error.
      store: (call, text) => this.saveResult(call, text).catch(() => undefined),
    });
    const intercepted = intercept(agent, config, this.calls, (model, request) =>
      this.callModel(model, request),
    );
    this.runner = intercepted.runner;
    this.agent = intercepted.agent;
  }

  private get step(): number {
    return this.progress.fields.step ?? 0;
  }

  /** Returns the final output. */
  advance(context: unknown, options: object): Promise<unknown> {
    const beforeIdle = async (): Promise<void> => {
      if (!this.calls.hasOpen || this.run.signal.aborted) return;
      this.writingProvisional = this.writeProvisional();
      await this.writingProvisional;
    };
    return this.root.hold(this.run, () => this.finish(context, options), beforeIdle);
  }

  private async finish(context: unknown, options: object): Promise<unknown> {
    const { run, progress } = this;
    await progress.load();
    await this.voidUnstoredOutput();
    await this.write();
    // Later changes by tools must not reach the stored fields.
    this.context = structuredClone(progress.fields.context) ?? context;
    try {
      await this.undoProvisional();
      while (!('output' in progress.fields)) {
        // A tool may ignore the signal, and the handler has only 3 seconds after a stop.
        const result = await unlessAborted(this.stream(options), run.signal);
        await this.checkpoint(
          result.interruptions.length > 0 ? { state: result.state } : { output: result.finalOutput ?? null },
        );
      }
      return progress.fields.output;
    } catch (error) {
      await progress.flush().catch(() => undefined);
      // A stopped child continues from its last step if its parent is retried.
      if (run.isStopped && !run.parent && this.result) await this.writeStopped();
      else if (!run.signal.aborted) await this.undoProvisional();
      throw run.signal.aborted ? error : await this.failure(error);
    }
  }

  private async stream(options: object): Promise<sdk.StreamedRunResult<unknown, AnyAgent>> {
    const { run, agent } = this;
    const { state } = this.progress.fields;
    const context = new Context(this.context);
    let input: Parameters<sdk.Runner['run']>[1] = run.input;
    if (state) {
      input = await sdk.RunState.fromStringWithContext(agent, JSON.stringify(state), context);
      this.hasAdvanced = input.getInterruptions().length > 0;
      await this.decide(input);
      if (this.hasAdvanced) this.approveFinished(input);
    }
    const session = await this.session.load(state ? [] : run.input);
    this.result = this.runner.run(agent, input, {
      ...options,
      context,
      session,
      signal: run.signal,
      stream: true,
    });
    const result = await this.result;
    // The text is emitted by `callModel`, but unread events would stay in memory.
    for await (const event of result) void event;
    await result.completed;
    run.signal.throwIfAborted();
    return result;
  }

  private async decide(state: State): Promise<void> {
    const decisions = state.getInterruptions().map(async (item, index) => {
      const data = { tool: item.name, arguments: parsed(item.arguments) ?? item.rawItem };
      const answer = await this.run.ask(`approve-${this.step}-${index}`, data, { suspend: true });
      if (answer === true) state.approve(item);
      else state.reject(item, typeof answer === 'string' ? { message: answer } : {});
    });
    await Promise.all(decisions);
  }

  /** A call that has run needs no approval, even if `needsApproval` has another result this time. */
  private approveFinished(state: State): void {
    for (const { call } of this.progress.fields.results ?? [])
      state.approve(new sdk.RunToolApprovalItem(call, state.currentAgent));
  }

  private async *callModel(
    model: sdk.Model,
    request: sdk.ModelRequest,
  ): AsyncGenerator<sdk.StreamEvent, void> {
    const { run, progress } = this;
    const { state } = await this.result!;
    if (this.hasAdvanced) await this.checkpoint({ state: withoutResponse(state) });
    this.throwIfEnding();
    if (progress.fields.response) {
      this.approveFinished(state);
      yield progress.fields.response;
    } else {
      // The SDK may have retried a call that has failed after its first tokens.
      await this.voidUnstoredOutput();
      this.isInModelCall = true;
      for await (const event of model.getStreamedResponse(request)) {
        if (event.type === 'output_text_delta')
          await run.emit(event.delta, { step: `model-${this.step}`, wait: false });
        if (event.type === 'response_done') {
          const { id, usage, output } = event.response;
          const response = { type: event.type, response: { id, usage, output } };
          await progress.save((fields) => ({ ...fields, response, events: run.output.length }));
          if (output.some(({ type }) => type?.endsWith('_call'))) this.throwIfEnding();
        }
        yield event;
      }
    }
    [this.hasAdvanced, this.isInModelCall] = [true, false];
  }

  private async saveResult(call: sdk.FunctionCallItem, text: string): Promise<void> {
    const { state } = await this.result!;
    if (isPaused(state, call) || this.run.signal.aborted) return;
    const context = jsonOf(this.context);
    await this.progress.save((fields) => ({
      ...fields,
      context,
      results: [...(fields.results ?? []), { call, text }],
    }));
  }

  private throwIfEnding(): void {
    if (this.run.isEnding) throw new RunInterrupted('the next attempt continues after the stored step');
  }

  private voidUnstoredOutput(): Promise<void> {
    return this.run.resume(this.run.output.slice(0, this.progress.fields.events ?? 0));
  }

  private async checkpoint(fields: Partial<Fields>): Promise<void> {
    await this.undoProvisional();
    const write = await this.session.change();
    const [step, events, context] = [this.step + 1, this.run.output.length, jsonOf(this.context)];
    await this.progress.save(() => ({ ...fields, step, events, context, write }));
    await this.write();
    this.hasAdvanced = false;
  }

  private write(): Promise<void> {
    return this.session.apply(`${this.run.key}/${this.step}`, this.progress.fields.write);
  }

  private async writeStopped(): Promise<void> {
    const unsaved = await this.unsavedItems();
    await this.undoProvisional();
    // A stop may have interrupted a checkpoint.
    await this.write();
    await this.session.apply(`${this.run.key}/${this.step + 1}`, await this.session.change(unsaved));
  }

  /** A suspended run is stopped without its handler, and a failed one may never be retried. So the session needs their turn. */
  private async writeProvisional(items?: sdk.AgentInputItem[]): Promise<void> {
    await this.undoProvisional();
    const provisional = {
      id: randomUUID(),
      write: await this.session.change(items ?? (await this.unsavedItems())),
    };
    await this.progress.save((fields) => ({ ...fields, provisional }));
    await this.session.apply(provisional.id, provisional.write);
  }

  private async undoProvisional(): Promise<void> {
    await this.writingProvisional?.catch(() => undefined);
    if (!this.progress.fields.provisional) return;
    const { id, write } = this.progress.fields.provisional;
    // A crash may have prevented the write.
    await this.session.apply(id, write);
    await this.session.apply(`${id}/undo`, [write[1], write[0]]);
  }

  /** Returns the finished tools and the text so far, which the model must see after a stop. */
  private async unsavedItems(): Promise<sdk.AgentInputItem[]> {
    const items = [...((await this.result)?.output ?? [])];
    const events = this.run.output.filter(({ step }) => step === `model-${this.step}`);
    const { response, results = [] } = this.progress.fields;
    const id = response?.response.output.find(({ type }) => type === 'message')?.id;
    const isSaved = id !== undefined && items.some((item) => item.id === id);
    if (events.length > 0 && !isSaved) items.push(sdk.assistant(events.map(({ data }) => data).join('')));
    for (const { call, text } of results) {
      const { name, callId } = call;
      // With its id, the provider would require the reasoning before the call.
      items.push({ ...call, id: undefined });
      items.push({
        type: 'function_call_result',
        name,
        callId,
        status: 'completed',
        output: { type: 'text', text },
      });
    }
    return items;
  }

  /** Fails the run if another attempt would end with the same error. */
  private async failure(error: unknown): Promise<unknown> {
    const cause = error instanceof sdk.ToolCallError ? error.error : undefined;
    if (isErrorForWorker(unwrapped(error))) return unwrapped(error);
    if (cause && ERRORS_OF_WAITS.includes(cause.name)) return cause;
    // The message stays out of the session, or the provider would reject all later runs.
    if (REJECTED_STATUSES.includes((error as { status?: unknown } | undefined)?.status) && this.isInModelCall)
      return new RunFailed(`the provider rejected the request: ${String(error)}`, { cause: error });
    const isReplayed = error instanceof sdk.ModelBehaviorError && this.progress.fields.response;
    if (!isReplayed && !FINAL_ERRORS.some((type) => error instanceof type)) return error;
    // The SDK saves the result of an approved tool at once, but not that of a rejected one.
    const results = (await this.result?.catch(() => undefined))?.output.filter(
      ({ type }) => type === 'function_call_result',
    );
    if (results && !(error instanceof sdk.InputGuardrailTripwireTriggered))
      await this.writeProvisional(results);
    return new RunFailed(String(error), { cause: error });
  }
}

function unlessAborted<Result>(work: Promise<Result>, signal: AbortSignal): Promise<Result> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal.reason as Error);
    signal.addEventListener('abort', abort);
    work.then(resolve, reject).finally(() => signal.removeEventListener('abort', abort));
  });
}

function parsed(text: string | undefined): unknown {
  try {
    return text && JSON.parse(text);
  } catch {
    return text;
  }
}

/** Returns a copy of the context, unless JSON can't represent it. */
function jsonOf(context: unknown): unknown {
  try {
    const copy: unknown = JSON.parse(JSON.stringify(context));
    return isDeepStrictEqual(copy, context) ? copy : undefined;
  } catch {
    return undefined;
  }
}
