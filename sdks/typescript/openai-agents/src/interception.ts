// Passes the model calls and the tools of an agent and its handoffs through the adapter.
import {
  Handoff,
  type Model,
  type ModelRequest,
  type RunConfig,
  Runner,
  type StreamEvent,
} from '@openai/agents-core';
import { copyWith } from './copy.js';
import type { AnyAgent } from './private-names.js';
import type { ToolCalls } from './tool-calls.js';

/** Returns a runner and a copy of the agent. `stream` makes the model calls, except those of agents inside tools. */
export function intercept(
  agent: AnyAgent,
  config: Partial<RunConfig>,
  calls: ToolCalls,
  stream: (model: Model, request: ModelRequest) => AsyncGenerator<StreamEvent, void>,
): { runner: Runner; agent: AnyAgent } {
  const wrap = (model: Model): Model => ({
    supportsPromptModelSelection: model.supportsPromptModelSelection,
    getRetryAdvice: model.getRetryAdvice?.bind(model),
    getResponse: (request) => model.getResponse(request),
    getStreamedResponse: (request) =>
      calls.isInTool ? model.getStreamedResponse(request) : held(stream(model, request), calls),
  });
  const { modelProvider, model } = new Runner(config).config;
  const runner = new Runner({
    ...config,
    model: typeof model === 'object' ? wrap(model) : model,
    modelProvider: { getModel: async (name) => wrap(await modelProvider.getModel(name)) },
  });
  calls.follow(runner);

  const copies = new Map<AnyAgent, AnyAgent>();
  function copyOf(original: AnyAgent): AnyAgent {
    let copy = copies.get(original);
    if (copy) return copy;
    const getAllTools: AnyAgent['getAllTools'] = async (...values) =>
      (await original.getAllTools(...values)).map((tool) => calls.copyOf(tool));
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

/** An input guardrail can wait while the model responds. */
function held(events: AsyncGenerator<StreamEvent, void>, calls: ToolCalls): AsyncIterable<StreamEvent> {
  const iterator = { next: () => calls.hold(() => events.next()), return: () => events.return() };
  return { [Symbol.asyncIterator]: () => iterator };
}
