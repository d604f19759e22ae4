// Passes `RetryLater` and `RunFailed` from a tool to the worker, and calls a failed tool again under a retry policy.
import type { RunContext, StepRetry } from '@agentstate/client';
import { isErrorForWorker } from '@agentstate/client/session-log';
import * as sdk from '@openai/agents-core';
import { copyWith } from './copy.js';
import { type Format, interceptError } from './error-function.js';
import { type AnyAgent, isAgent } from './private-names.js';

type Invoke = () => Promise<unknown>;
type OnError = (error: unknown) => void;
type InvokeInner = (invoke: Invoke) => Promise<unknown>;

/** The copies of inner tools that have started. */
const started = new WeakSet<object>();
const followed = new WeakSet<object>();
let isFollowing = false;

/** The SDK wraps the error of a tool once for each agent that it leaves. */
export const unwrapped = (error: unknown): unknown =>
  error instanceof sdk.ToolCallError ? unwrapped(error.error) : error;

/** `onError` gets an error for the worker before it is thrown. */
export function invokeForWorker(invoke: Invoke, onError?: OnError): Promise<unknown> {
  return interceptError(invoke, (error, format) => {
    if (!isErrorForWorker(unwrapped(error))) return format(error);
    onError?.(unwrapped(error));
    throw unwrapped(error);
  });
}

/** The tries are an effect without a result, because the adapter stores that after the tool's guardrails. */
export async function invokeWithRetry(
  run: RunContext,
  name: string,
  retry: StepRetry,
  invoke: Invoke,
  signal: AbortSignal | undefined,
): Promise<unknown> {
  let finish: (() => unknown) | undefined;
  const onError = (error: unknown, format: Format): unknown => {
    // Another try would get the same arguments, or the same signal.
    if (error instanceof sdk.ModelBehaviorError || signal?.aborted) return format(error);
    finish = () => format(error);
    throw unwrapped(error);
  };
  const callTool = async (): Promise<void> => {
    finish = undefined;
    const result = await interceptError(invoke, onError);
    finish = () => result;
  };
  let hasCalled = false;
  try {
    await run.once(name, () => ((hasCalled = true), callTool()), { retry });
  } catch (error) {
    if (isErrorForWorker(error) || run.signal.aborted || (hasCalled && !finish)) throw error;
  }
  // Without `finish`, an earlier attempt has ended between the last try and the write of its result.
  return finish ? finish() : invokeForWorker(invoke);
}

/**
 * The SDK has no hook for the agents that run inside a tool, so this wraps a method of all agents. `listener` returns the
 * function that invokes their tools, or `undefined` outside a served tool.
 */
export function followInnerAgents(listener: () => InvokeInner | undefined): void {
  if (isFollowing) return;
  isFollowing = true;
  const prototype = sdk.Agent.prototype as AnyAgent;
  const original = Reflect.get(prototype, 'getAllTools');
  prototype.getAllTools = function (this: AnyAgent, ...values) {
    const invokeInner = listener();
    const tools = original.apply(this, values);
    if (!invokeInner) return tools;
    if (!followed.has(this)) this.on('agent_tool_start', (_, tool) => void started.add(tool));
    followed.add(this);
    return tools.then((all) => all.map((tool) => innerCopyOf(tool, invokeInner)));
  };
}

function innerCopyOf(tool: sdk.Tool, invokeInner: InvokeInner): sdk.Tool {
  // The SDK finds the agent of a tool by the tool's identity, and the parser for `needsApproval` by that of `invoke`.
  if (tool.type !== 'function' || isAgent(tool)) return tool;
  const invoke: typeof tool.invoke = (...values) => invokeInner(() => tool.invoke(...values));
  const copy: typeof tool = copyWith(tool, {
    get invoke() {
      return started.has(copy) ? invoke : tool.invoke;
    },
  });
  return copy;
}
