// Observes the model calls and tools of an agent. The SDK doesn't await its hooks, and reports errors as results.
import { AsyncLocalStorage } from 'node:async_hooks';
import { type RunContext, RunInterrupted } from '@agentstate/client';
import {
  type Agent,
  defineToolOutputGuardrail,
  type FunctionCallItem,
  Handoff,
  type Model,
  type ModelRequest,
  type RunConfig,
  Runner,
  type StreamEvent,
  type Tool,
} from '@openai/agents-core';

// eslint-disable-next-line @typescript-eslint/no-explicit-any -- The SDK's own type of any agent.
export type AnyAgent = Agent<any, any>;

/** The id of the tool call that the current code belongs to. */
const TOOL_CALL = new AsyncLocalStorage<{ readonly runner: Runner; readonly id: string }>();

export interface Interceptor {
  /** Makes the model calls, except those of agents inside tools. */
  stream(model: Model, request: ModelRequest): AsyncIterable<StreamEvent>;
  /** Gets the results that the model receives as text. */
  onResult(call: FunctionCallItem, text: string): void;
}

/** Returns a runner and a copy of the agent. */
export function intercept(
  agent: AnyAgent,
  config: Partial<RunConfig>,
  interceptor: Interceptor,
): { runner: Runner; agent: AnyAgent } {
  const wrap = (model: Model): Model => ({
    supportsPromptModelSelection: model.supportsPromptModelSelection,
    getRetryAdvice: model.getRetryAdvice?.bind(model),
    getResponse: (request) => model.getResponse(request),
    getStreamedResponse: (request) =>
      TOOL_CALL.getStore()?.runner === runner
        ? model.getStreamedResponse(request)
        : interceptor.stream(model, request),
  });
  const { modelProvider, model } = new Runner(config).config;
  const runner: Runner = new Runner({
    ...config,
    model: typeof model === 'object' ? wrap(model) : model,
    modelProvider: { getModel: async (name) => wrap(await modelProvider.getModel(name)) },
  });
  runner.on('agent_tool_start', (_context, _agent, _tool, { toolCall }) => {
    TOOL_CALL.enterWith({ runner, id: 'callId' in toolCall ? toolCall.callId : '' });
  });

  // Only an output guardrail can distinguish a result from an error.
  const returnedText = new Set<string>();
  function observed(tool: Tool): Tool {
    if (tool.type !== 'function' || tool.outputSchema || isAgent(tool)) return tool;
    const observer = defineToolOutputGuardrail({
      name: 'agentstate',
      run: ({ toolCall, output }) => {
        if (![output].flat().some(isContent)) returnedText.add(toolCall.callId);
        return Promise.resolve({ behavior: { type: 'allow' } });
      },
    });
    return copyWith(tool, { outputGuardrails: [...(tool.outputGuardrails ?? []), observer] });
  }
  runner.on('agent_tool_end', (_context, _agent, tool, text, { toolCall: call }) => {
    if (call.type === 'function_call' && (isAgent(tool) ? text !== 'aborted' : returnedText.has(call.callId)))
      interceptor.onResult(call, text);
  });

  const copies = new Map<AnyAgent, AnyAgent>();
  function copyOf(original: AnyAgent): AnyAgent {
    let copy = copies.get(original);
    if (copy) return copy;
    const getAllTools: AnyAgent['getAllTools'] = async (...values) =>
      (await original.getAllTools(...values)).map(observed);
    copy = copyWith(original, { getAllTools });
    copies.set(original, copy);
    if (typeof original.model === 'object') copy.model = wrap(original.model);
    copy.handoffs = original.handoffs.map((one) => {
      if (!(one instanceof Handoff)) return copyOf(one);
      const onInvokeHandoff: typeof one.onInvokeHandoff = async (context, input) =>
        copyOf(await one.onInvokeHandoff(context, input));
      return one.clone({ agent: copyOf(one.agent), agentName: one.agentName, onInvokeHandoff });
    });
    return copy;
  }
  return { runner, agent: copyOf(agent) };
}

/** The SDK recognizes the tool of an agent by its identity, so it can't be copied. */
const isAgent = (tool: Tool): boolean => 'on' in tool;

const isContent = (value: unknown): boolean =>
  ['text', 'image', 'file'].includes((Object(value) as { readonly type: string }).type);

/** Unlike `clone` or a spread, this keeps the class, the listeners and the hidden properties. */
function copyWith<Value extends object>(value: Value, fields: Partial<Value>): Value {
  const properties = {
    ...Object.getOwnPropertyDescriptors(value),
    ...Object.getOwnPropertyDescriptors(fields),
  };
  return Object.create(Object.getPrototypeOf(value) as object, properties) as Value;
}

/** Calls `onWait` if a tool waits for an answer, a time or another run. */
export function interceptWaits(run: RunContext, onWait: (callId: string, wait: Error) => void): void {
  for (const name of ['ask', 'sleep', 'call'] as const) {
    const method = run[name] as (...values: unknown[]) => Promise<unknown>;
    const watched: typeof method = (...values) => {
      const [call, result] = [TOOL_CALL.getStore(), method(...values)];
      result.catch((error: unknown) => {
        if (call && error instanceof Error && error.name === RunInterrupted.name) onWait(call.id, error);
      });
      return result;
    };
    Object.assign(run, { [name]: watched });
  }
}
