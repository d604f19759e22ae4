// The parts of the SDK that it doesn't document, and their check at import.
import { Agent, type FunctionCallItem, RunContext, RunState, type Tool } from '@openai/agents-core';
import { canInterceptErrors } from './error-function.js';

// eslint-disable-next-line @typescript-eslint/no-explicit-any -- The SDK's own type of any agent.
export type AnyAgent = Agent<any, any>;
export type State = RunState<unknown, AnyAgent>;

/** Whether a tool is a result of `asTool`. */
export const isAgent = (tool: Tool): boolean => 'on' in tool;

/** Whether the agent inside a tool has ended its call because it needs an approval. */
export const isPaused = (state: State, call: FunctionCallItem): boolean =>
  state.hasPendingAgentToolRun(call.name, call.callId);

/** Before a model call, the SDK no longer needs its processed response, and can't load it after a handoff. */
export const withoutResponse = (state: State): object => ({
  ...state.toJSON(),
  lastProcessedResponse: undefined,
});

function isSupported(): boolean {
  try {
    const agent = new Agent({ name: 'check' });
    const state: State = new RunState(new RunContext(), '', agent, 1);
    const call = { type: 'function_call', name: 'check', callId: '1', arguments: '{}' } as const;
    return isAgent(agent.asTool({})) && !isPaused(state, call) && 'lastProcessedResponse' in state.toJSON();
  } catch {
    return false;
  }
}

if (!isSupported() || !canInterceptErrors)
  // eslint-disable-next-line no-console -- A handler has no logger, and the worker warns in the same way.
  console.warn(
    'this version of @openai/agents-core differs from the supported ones, so runAgent may resume handoffs and agents inside tools incorrectly, or pass RetryLater to the model; upgrade @agentstate/openai-agents',
  );
