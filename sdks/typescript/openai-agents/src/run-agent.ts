// The handler that serves an agent.
import { type Client, type RunContext, RunFailed, type RunHandler, type StepRetry } from '@agentstate/client';
import { checkedPolicy } from '@agentstate/client/session-log';
import type { AgentInputItem, RunConfig, StreamRunOptions } from '@openai/agents-core';
import { Attempt } from './attempt.js';
import { HeldSession } from './held-session.js';
import type { AnyAgent } from './private-names.js';
import { AgentStateSession } from './session.js';

type Input = string | AgentInputItem[];

/** Options of {@link runAgent}. The SDK's `run` gets the others, such as `maxTurns`. */
export interface RunAgentOptions<Context = unknown> extends Omit<
  StreamRunOptions<Context>,
  'context' | 'conversationId' | 'previousResponseId' | 'session' | 'signal' | 'stream'
> {
  /** The context of tools: a value, or a function of the run. */
  readonly context?: Context | ((run: RunContext<Input>) => Context | Promise<Context>);
  /** Calls a function tool again after an error, before the model gets that error. Default: no such retries. */
  readonly retry?: StepRetry;
  /** The configuration of the SDK's `Runner`. */
  readonly runConfig?: Partial<RunConfig>;
  /** The session expires as a whole after this time without a write. Default: never. */
  readonly ttlMinutes?: number;
}

/**
 * Returns a handler for `runs.serve`. A run's input is the user's message, and its thread is the session. The handler emits
 * the model's text, asks for the approvals of tools, and returns the final output. The session is in the namespace of the
 * run, so one handler serves all tenants of a pool.
 */
export function runAgent<Context = unknown>(
  agent: AnyAgent,
  client: Client,
  { context, retry, runConfig = {}, ttlMinutes, ...options }: RunAgentOptions<Context> = {},
): RunHandler {
  checkedPolicy(retry);
  return async (run) => {
    if (typeof run.input !== 'string' && !Array.isArray(run.input))
      throw new RunFailed('the input is not a message; send a string or an array of input items');
    const value = typeof context === 'function' ? await (context as RunHandler)(run) : context;
    const session = new AgentStateSession(client, {
      sessionId: run.thread,
      namespace: run.namespace,
      ttlMinutes,
    }).forRun(run);
    const attempt = new Attempt(run as RunContext<Input>, agent, new HeldSession(session), runConfig, retry);
    return attempt.advance(value, options);
  };
}
