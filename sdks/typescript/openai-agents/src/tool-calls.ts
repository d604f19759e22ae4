// Follows the tool calls of the served agent: it holds the run for them, and stores and replays their results.
import { AsyncLocalStorage } from 'node:async_hooks';
import type { RunContext, StepRetry } from '@agentstate/client';
import type { WorkUnit } from '@agentstate/client/session-log';
import * as sdk from '@openai/agents-core';
import { copyWith } from './copy.js';
import { isAgent } from './private-names.js';
import { invokeWithTimeout } from './timeout.js';
import { followInnerAgents, invokeForWorker, invokeWithRetry } from './tool-errors.js';

/** The tool call, guardrail or model call that the current code belongs to. */
interface Scope {
  readonly owner: ToolCalls;
  readonly unit: WorkUnit;
  readonly call?: Call;
  /** Numbers the tool calls of the agents inside a tool. */
  readonly branch?: number;
}

interface Call {
  readonly id: string;
  readonly task: string;
  /** An error for the worker from the tool of an inner agent. The `errorFunction` of `asTool` turns it into text. */
  innerError?: unknown;
}

/** The results of the current step that the model receives as text. */
export interface Results {
  /** The number of the step. Some providers use the same call ids in each one. */
  step(): number;
  stored(): readonly { readonly call: sdk.FunctionCallItem; readonly text: string }[];
  /** Never rejects. */
  store(call: sdk.FunctionCallItem, text: string): Promise<void>;
}

const SCOPE = new AsyncLocalStorage<Scope>();
let lastBranch = 0;
const ALLOW = { behavior: { type: 'allow' } } as const;

export class ToolCalls {
  private readonly open = new Map<string, WorkUnit>();
  private readonly returnedText = new Set<string>();

  constructor(
    private readonly run: RunContext,
    private readonly root: WorkUnit,
    private readonly retry: StepRetry | undefined,
    private readonly results: Results,
  ) {
    run.adapt({
      taskOf: () => this.scope?.call && { id: this.scope.call.task, isTool: true, branch: this.scope.branch },
      onWait: () => (this.scope?.unit ?? root).wait(),
    });
    followInnerAgents(() => {
      const scope = SCOPE.getStore();
      if (!scope?.call) return undefined;
      const { call } = scope;
      const onError = (error: unknown): void => void (call.innerError ??= error);
      return (invoke) =>
        SCOPE.run({ ...scope, branch: ++lastBranch }, () => invokeForWorker(invoke, onError));
    });
  }

  get hasOpen(): boolean {
    return this.open.size > 0;
  }

  get isInTool(): boolean {
    return this.scope?.call !== undefined;
  }

  /** The SDK calls these hooks in the async context of the tool. An agent inside a tool has another runner. */
  follow(runner: sdk.Runner): void {
    runner.on('agent_tool_start', (_context, _agent, _tool, { toolCall }) => {
      const id = idOf(toolCall);
      const unit = this.open.get(id) ?? this.root.child();
      this.open.set(id, unit);
      SCOPE.enterWith({ owner: this, unit, call: { id, task: `${this.results.step()}/${id}` } });
    });
    runner.on('agent_tool_end', (_context, _agent, tool, text, { toolCall: call }) => {
      const id = idOf(call);
      const hasResult = isAgent(tool) ? text !== 'aborted' : this.returnedText.has(id);
      const innerError = this.scope?.call?.innerError as Error | undefined;
      const isNew =
        call.type === 'function_call' && hasResult && !innerError && this.storedText(id) === undefined;
      // A replay skips a finished tool, so the write of its result is no part of it.
      if (isNew)
        void SCOPE.run({ owner: this, unit: this.root }, () =>
          this.hold(() => this.results.store(call, text)),
        );
      this.returnedText.delete(id);
      this.open.get(id)?.end();
      this.open.delete(id);
      if (innerError) throw innerError;
    });
  }

  /** Holds the run during a function, unless that waits. */
  async hold<Result>(work: () => Promise<Result>): Promise<Result> {
    const unit = (this.scope?.unit ?? this.root).child();
    try {
      return await SCOPE.run({ ...this.scope, owner: this, unit }, work);
    } finally {
      unit.end();
    }
  }

  /** Returns the tool that the SDK gets. */
  copyOf(tool: sdk.Tool): sdk.Tool {
    if (tool.type !== 'function') return tool;
    // The SDK finds the agent of a tool by the tool's identity, so only a replay gets a copy.
    if (
      isAgent(tool) &&
      !tool.timeoutMs &&
      !this.results.stored().some(({ call }) => call.name === tool.name)
    )
      return tool;
    const { inputGuardrails = [], outputGuardrails = [], customDataExtractor: extract } = tool;
    const invokeOf = (): typeof tool.invoke => this.invokeOf(tool);
    return copyWith(tool, {
      get invoke() {
        return invokeOf();
      },
      timeoutMs: undefined,
      inputGuardrails: inputGuardrails.map((guardrail) => ({
        ...guardrail,
        run: this.unlessStored(guardrail.run),
      })),
      outputGuardrails: [
        ...outputGuardrails.map((guardrail) => ({ ...guardrail, run: this.unlessStored(guardrail.run) })),
        ...(tool.outputSchema ? [] : [this.observer]),
      ],
      customDataExtractor:
        extract &&
        ((data) => (this.storedText(data.toolCall.callId) === undefined ? extract(data) : undefined)),
    });
  }

  /** Only an output guardrail can distinguish a result from an error. */
  private readonly observer = sdk.defineToolOutputGuardrail({
    name: 'agentstate',
    run: ({ toolCall, output }) => {
      if (![output].flat().some(isContent)) this.returnedText.add(toolCall.callId);
      return Promise.resolve(ALLOW);
    },
  });

  private get scope(): Scope | undefined {
    const scope = SCOPE.getStore();
    return scope?.owner === this ? scope : undefined;
  }

  /** Until a call starts, the SDK needs the original: by its identity, it finds the parser for `needsApproval`. */
  private invokeOf(tool: sdk.FunctionTool): sdk.FunctionTool['invoke'] {
    const { scope } = this;
    if (!scope?.call) return tool.invoke;
    const text = this.storedText(scope.call.id);
    if (text !== undefined) return () => Promise.resolve(text);
    const { call, unit } = scope;
    const invoke: typeof tool.invoke = (...values) => this.invoke(tool, call, ...values);
    return (...values) => invokeWithTimeout({ ...tool, invoke }, unit, ...values);
  }

  private invoke(
    tool: sdk.FunctionTool,
    call: Call,
    ...[context, input, details]: Parameters<sdk.FunctionTool['invoke']>
  ): Promise<unknown> {
    const { run, retry } = this;
    const invoke = (): Promise<unknown> => {
      call.innerError = undefined;
      return tool.invoke(context, input, details);
    };
    if (!retry || isAgent(tool)) return invokeForWorker(invoke);
    return invokeWithRetry(run, `runAgent/tries/${call.task}`, retry, invoke, details?.signal);
  }

  /** A stored result has passed its guardrails. */
  private unlessStored<Data extends { readonly toolCall: sdk.FunctionCallItem }>(
    check: (data: Data) => Promise<sdk.ToolGuardrailFunctionOutput>,
  ): typeof check {
    return async (data) =>
      this.storedText(data.toolCall.callId) === undefined ? this.hold(() => check(data)) : ALLOW;
  }

  private storedText(callId: string): string | undefined {
    return this.results.stored().find(({ call }) => call.callId === callId)?.text;
  }
}

const idOf = (call: sdk.protocol.ToolCallItem): string => ('callId' in call ? call.callId : '');

const isContent = (value: unknown): boolean =>
  ['text', 'image', 'file'].includes((Object(value) as { readonly type: string }).type);
