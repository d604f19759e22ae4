// The `timeoutMs` of a tool. The SDK's timer can't pause during a wait, so this one replaces it.
import type { WorkUnit } from '@agentstate/client/session-log';
import { type FunctionTool, ToolTimeoutError } from '@openai/agents-core';

export async function invokeWithTimeout(
  tool: FunctionTool,
  unit: WorkUnit,
  ...[context, input, details = {}]: Parameters<FunctionTool['invoke']>
): Promise<unknown> {
  const { name: toolName, timeoutMs } = tool;
  if (timeoutMs === undefined) return tool.invoke(context, input, details);
  const timeout = new ToolTimeoutError({ toolName, timeoutMs });
  const expired = new AbortController();
  const { signal } = details;
  // A copy of the details would lack the input that the SDK has parsed.
  details.signal = AbortSignal.any(signal ? [signal, expired.signal] : [expired.signal]);
  try {
    return await new Promise((resolve, reject) => {
      const cancel = unit.setTimeout(() => {
        reject(timeout);
        expired.abort(timeout);
      }, timeoutMs);
      void Promise.resolve(tool.invoke(context, input, details))
        .then(resolve, reject)
        .finally(cancel);
    });
  } catch (error) {
    if (error !== timeout || tool.timeoutBehavior === 'raise_exception') throw error;
    return tool.timeoutErrorFunction
      ? tool.timeoutErrorFunction(context, timeout, { ...details, signal })
      : timeout.message;
  }
}
