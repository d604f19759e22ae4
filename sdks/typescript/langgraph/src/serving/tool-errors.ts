// Passes `RetryLater` and `RunFailed` from a tool to the end of its node. `ToolNode` and middleware show each error but an
// interrupt to the model.
import { isErrorForWorker } from '@agentstate/client/session-log';
import { BaseCallbackHandler } from '@langchain/core/callbacks/base';
import { GraphInterrupt } from '@langchain/langgraph';
import { disguise, TASK_TAG_PREFIX } from '../private-names.js';

type ToolStart = Parameters<NonNullable<BaseCallbackHandler['handleToolStart']>>;

export class ToolErrors extends BaseCallbackHandler {
  readonly name = 'agentstate-tool-errors';
  override awaitHandlers = true;
  /** The open calls that a model has made. The caller of any other tool may catch its error. */
  private readonly calls = new Set<string>();
  /** The functions that undo the disguises, by their errors. */
  private readonly disguised = new WeakMap<object, () => void>();

  override handleToolStart(...[, , id, , , , , callId]: ToolStart): void {
    if (callId) this.calls.add(id);
  }

  override handleToolEnd(_: unknown, id: string): void {
    this.calls.delete(id);
  }

  override handleToolError(error: object, id: string): void {
    if (this.calls.delete(id) && isErrorForWorker(error) && !this.disguised.has(error))
      this.disguised.set(error, disguise(error, new GraphInterrupt()));
  }

  override handleChainError(error: object, _id: string, _parent?: string, tags?: string[]): void {
    if (!tags?.some((tag) => tag.startsWith(TASK_TAG_PREFIX))) return;
    this.disguised.get(error)?.();
    this.disguised.delete(error);
  }
}
