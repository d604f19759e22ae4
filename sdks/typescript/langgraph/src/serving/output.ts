// Emits a graph's tokens and chunks as the output of its run, and voids those of work that the graph repeats.
import type { OutputEvent, RunContext } from '@agentstate/client';
import { BaseCallbackHandler } from '@langchain/core/callbacks/base';
import type { LLMResult } from '@langchain/core/outputs';
import { ensureConfig } from '@langchain/core/runnables';
import { GraphInterrupt, isGraphDrained } from '@langchain/langgraph';
import { plain } from '../json.js';
import { disguise, TASK_TAG_PREFIX } from '../private-names.js';
import { taskOf } from './position.js';
import type { Steps } from './steps.js';

type Metadata = Readonly<Record<string, unknown>> | undefined;
type Arguments<Name extends 'handleChainStart' | 'handleChatModelStart'> = Parameters<
  NonNullable<BaseCallbackHandler[Name]>
>;
interface Call {
  readonly step: string | undefined;
  readonly tokens: string[];
  emitted?: Promise<unknown>;
}

/** Names the current task by the number of its step, and its path through the subgraphs. */
function stepOf(metadata: Metadata): string | undefined {
  const path = metadata?.['langgraph_checkpoint_ns'];
  return typeof path === 'string' ? `${Number(metadata?.['langgraph_step'])} ${path}` : undefined;
}

/** Unlike the stream of a graph, callbacks receive all tokens of a task before it ends. */
export class Output extends BaseCallbackHandler {
  readonly name = 'agentstate';
  readonly lc_prefer_streaming = true;
  override awaitHandlers = true;
  override raiseError = true;
  hasStarted = false;
  hasDrainedTool = false;
  private readonly calls = new Map<string, Call>();
  /** The steps of the tasks that this call of the graph has started. */
  private readonly started = new Set<string>();
  private readonly withModelCalls = new Set<string>();

  constructor(
    private readonly run: RunContext,
    private readonly steps: Steps,
  ) {
    super();
  }

  /** Voids the output of the steps that the next call of the graph repeats. */
  async begin(unfinished: ReadonlySet<unknown> = new Set()): Promise<void> {
    this.started.clear();
    const kept = this.run.output.filter(({ step }) => !unfinished.has(step));
    await this.run.resume(kept, () => stepOf(ensureConfig().metadata));
  }

  /** Replaces LangGraph's writer of the mode `custom`, so that each chunk gets the step of its task. */
  readonly writer = (chunk: unknown): void => this.buffer('custom', chunk, undefined);

  emitChunk(isOfRoot: boolean, mode: string, chunk: unknown): void {
    if (mode === 'messages') this.buffer(mode, chunk, stepOf((chunk as [unknown, Metadata])[1]));
    else if (mode === 'tools') this.buffer(mode, chunk, undefined);
    // The other modes describe the state of one graph. A resumed graph repeats them for its current step.
    else if (isOfRoot) this.buffer(mode, chunk, `${this.steps.number} `);
  }

  nodesWithModelCalls(tasks: ReadonlySet<string>): Set<string | undefined> {
    const steps = [...this.withModelCalls].filter((step) => tasks.has(taskOf(step)));
    return new Set(steps.map((step) => /^\d+ (?:.*\|)?(.*):/.exec(step)?.[1]));
  }

  override async handleChainStart(...[, , , , tags, metadata]: Arguments<'handleChainStart'>): Promise<void> {
    this.hasStarted = true;
    const step = tags?.some((tag) => tag.startsWith(TASK_TAG_PREFIX)) && stepOf(metadata);
    if (!step) return;
    if (!this.started.has(step)) return void this.started.add(step);
    // A retry policy runs the task again, with all its subgraphs and subtasks.
    const path = step.slice(step.indexOf(' ') + 1);
    await this.discard(this.run.output.filter((event) => event.step?.includes(path)));
  }

  /** An older `ToolNode` shows each error but an interrupt to the model. An empty interrupt ends the graph quietly. */
  override handleToolError(error: unknown): void {
    if (!isGraphDrained(error)) return;
    this.hasDrainedTool = true;
    disguise(error, new GraphInterrupt());
  }

  override handleChatModelStart(
    ...[, , callId, , , tags, metadata]: Arguments<'handleChatModelStart'>
  ): void {
    const step = stepOf(metadata);
    if (step) this.withModelCalls.add(step);
    if (!tags?.some((tag) => tag === 'nostream' || tag === 'langsmith:nostream'))
      this.calls.set(callId, { step, tokens: [] });
  }

  /** The model doesn't wait for each token. */
  override handleLLMNewToken(text: string, _: unknown, callId: string): void {
    const call = this.calls.get(callId);
    if (!call || !text) return;
    call.tokens.push(text);
    call.emitted = Promise.all([call.emitted, this.run.emit(text, { step: call.step, wait: false })]);
    call.emitted.catch(() => undefined);
  }

  /** A stored step is not repeated, so its tokens must be durable first. */
  override async handleLLMEnd({ generations }: LLMResult, callId: string): Promise<void> {
    const call = this.calls.get(callId);
    if (!call?.emitted) this.handleLLMNewToken(generations[0]?.[0]?.text ?? '', undefined, callId);
    this.calls.delete(callId);
    await this.unlessAborted(call?.emitted?.then(this.run.flush));
  }

  /** The node may try again, or use a fallback. */
  override async handleLLMError(_: unknown, callId: string): Promise<void> {
    const { step, tokens = [] } = this.calls.get(callId) ?? {};
    this.calls.delete(callId);
    const isNext = (event: OutputEvent): boolean => event.step === step && event.data === tokens.at(-1);
    await this.discard(this.run.output.toReversed().filter((event) => isNext(event) && tokens.pop()));
  }

  /** After an abort, the tokens are the partial response. */
  private async discard(events: readonly OutputEvent[]): Promise<void> {
    if (events.length === 0 || this.run.signal.aborted) return;
    const voided = new Set(events);
    await this.unlessAborted(this.run.resume(this.run.output.filter((event) => !voided.has(event))));
  }

  /** A refusal also fails the `flush` before the next write of the graph. */
  private buffer(mode: string, chunk: unknown, step: string | undefined): void {
    this.run.emit({ mode, data: plain(chunk) }, { step, wait: false }).catch(() => undefined);
  }

  /** The abort of the graph reports an interruption. */
  private async unlessAborted(work: Promise<unknown> | undefined): Promise<void> {
    await work?.catch((error: unknown) => {
      if (!this.run.signal.aborted) throw error;
    });
  }
}
