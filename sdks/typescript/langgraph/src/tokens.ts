// Emits the text of a graph's models as the output of a run.
import type { RunContext } from '@agentstate/client';
import { BaseCallbackHandler } from '@langchain/core/callbacks/base';
import type { LLMResult } from '@langchain/core/outputs';

type Metadata = Readonly<Record<string, unknown>> | undefined;

/** Names the current task by the number of its step, and its path through the subgraphs. */
export function stepOf(metadata: Metadata): string | undefined {
  const path = metadata?.['langgraph_checkpoint_ns'];
  return typeof path === 'string' ? `${Number(metadata?.['langgraph_step'])} ${path}` : undefined;
}

/** Unlike the stream of a graph, callbacks receive all tokens of a task before it ends. */
export class Tokens extends BaseCallbackHandler {
  readonly name = 'agentstate';
  readonly lc_prefer_streaming = true;
  override awaitHandlers = true;
  override raiseError = true;
  private readonly calls = new Map<
    string,
    { readonly step: string | undefined; emitted?: Promise<unknown> }
  >();

  constructor(private readonly run: RunContext) {
    super();
  }

  override handleChatModelStart(
    ...[, , callId, , , tags, metadata]: Parameters<NonNullable<BaseCallbackHandler['handleChatModelStart']>>
  ): void {
    if (!tags?.some((tag) => tag === 'nostream' || tag === 'langsmith:nostream'))
      this.calls.set(callId, { step: stepOf(metadata) });
  }

  /** The model doesn't wait for each token. */
  override handleLLMNewToken(text: string, _: unknown, callId: string): void {
    const call = this.calls.get(callId);
    if (!call || !text) return;
    call.emitted = Promise.all([call.emitted, this.run.emit(text, { step: call.step, wait: false })]);
    call.emitted.catch(() => undefined);
  }

  /** A stored step is not repeated, so its tokens must be durable first. */
  override async handleLLMEnd({ generations }: LLMResult, callId: string): Promise<void> {
    const call = this.calls.get(callId);
    if (!call?.emitted) this.handleLLMNewToken(generations[0]?.[0]?.text ?? '', undefined, callId);
    this.calls.delete(callId);
    // The abort of the graph reports an interruption.
    await call?.emitted?.then(this.run.flush).catch((error: unknown) => {
      if (!this.run.signal.aborted) throw error;
    });
  }
}
