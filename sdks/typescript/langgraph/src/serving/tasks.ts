// Follows the tasks and tools of a graph, so that the run is held while one works, and its replay has their names.
import { AsyncLocalStorage } from 'node:async_hooks';
import { type RunContext, RunInterrupted } from '@agentstate/client';
import type { WorkUnit } from '@agentstate/client/session-log';
import { BaseCallbackHandler } from '@langchain/core/callbacks/base';
import type { RunnableConfig } from '@langchain/core/runnables';
import { GraphDrained } from '@langchain/langgraph';
import { disguise, isSubtask, TASK_TAG_PREFIX } from '../private-names.js';

type Arguments<Name extends 'handleChainStart' | 'handleToolStart'> = Parameters<
  NonNullable<BaseCallbackHandler[Name]>
>;

/** A running task or tool. */
interface Scope {
  readonly owner: Tasks;
  readonly parent?: Scope;
  readonly unit: WorkUnit;
  /** The innermost task or tool whose id is the same in each attempt. */
  readonly task?: { readonly id: string; readonly isTool?: boolean };
  /** Whether the task's graph has checkpoints. */
  readonly isStored?: boolean;
  /** For a tool, the id of its caller in callbacks. */
  readonly caller?: string;
  /** Counts the scope itself and the `task` functions that it has started, because LangGraph waits for those. */
  unfinished: number;
  readonly isSubtask: boolean;
}

const SCOPE = new AsyncLocalStorage<Scope>();

/** Only callbacks reach the graphs and tools that a node calls. They run in the async context of their task or tool. */
export class Tasks extends BaseCallbackHandler {
  readonly name = 'agentstate-tasks';
  override awaitHandlers = true;
  private readonly root: Scope;
  private readonly open = new Map<string, Scope>();
  private readonly storedGraphs = new Set<unknown>();

  constructor(run: RunContext, unit: WorkUnit) {
    super();
    this.root = { owner: this, unit, unfinished: 1, isSubtask: false };
    run.adapt({ taskOf: () => this.current.task, onWait: () => this.onWait(run.signal) });
  }

  get hasOpen(): boolean {
    return this.open.size > 0;
  }

  /** A graph without checkpoints gives its tasks and tool calls new ids in each attempt. */
  addStoredGraph({ configurable }: RunnableConfig): void {
    this.storedGraphs.add(configurable?.['checkpoint_ns'] ?? '');
  }

  /** Runs a part of the current task in a unit of its own. */
  async within<Result>(work: (unit: WorkUnit) => Promise<Result>): Promise<Result> {
    const scope = this.start(this.current, { isSubtask: true });
    try {
      return await SCOPE.run(scope, work, scope.unit);
    } finally {
      this.finish(scope);
    }
  }

  /** Holds the run during a write, which can outlast its task. */
  hold(write: () => Promise<void>): Promise<void> {
    const unit = this.root.unit.child();
    return write().finally(() => unit.end());
  }

  override handleChainStart(...[, , id, , tags, metadata]: Arguments<'handleChainStart'>): void {
    const path = metadata?.['langgraph_checkpoint_ns'];
    if (typeof path !== 'string' || !tags?.some((tag) => tag.startsWith(TASK_TAG_PREFIX))) return;
    const parent = this.current;
    const segments = path.split('|');
    const graph = segments.slice(0, -1).join('|');
    const isStored = isSubtask(metadata) ? parent.isStored : this.storedGraphs.has(graph);
    const task = isStored ? { id: segments.at(-1) as string } : parent.task;
    this.enter(id, this.start(parent, { task, isStored, isSubtask: isSubtask(metadata) }));
  }

  override handleToolStart(...[, , id, caller, , , , callId]: Arguments<'handleToolStart'>): void {
    const parent = this.scopeOf(caller);
    const { task, isStored } = parent;
    const isNamed = task && callId && !task.isTool && isStored;
    this.enter(
      id,
      this.start(parent, { caller, task: isNamed ? { id: `${task.id}/${callId}`, isTool: true } : task }),
    );
  }

  override handleChainEnd(_: unknown, id: string): void {
    this.leave(id);
  }

  override handleChainError(_: unknown, id: string): void {
    this.leave(id);
  }

  override handleToolEnd(_: unknown, id: string): void {
    this.leave(id);
  }

  override handleToolError(_: unknown, id: string): void {
    this.leave(id);
  }

  /** A tool with a JSON schema starts synchronously, so its scope stays in the context of its caller. */
  private get current(): Scope {
    let scope = SCOPE.getStore();
    while (scope?.caller && scope.unfinished === 0) scope = scope.parent;
    return scope?.owner === this ? scope : this.root;
  }

  private scopeOf(caller: string | undefined): Scope {
    const { current } = this;
    const isSibling = caller !== undefined && current.caller === caller;
    return (isSibling && current.parent) || current;
  }

  private onWait(signal: AbortSignal): (error?: unknown) => void {
    const endWait = this.current.unit.wait();
    return (error) => {
      endWait();
      // LangGraph neither stores nor retries this error, and passes it to no model as the result of a tool.
      if (signal.aborted && error instanceof RunInterrupted) disguise(error, new GraphDrained());
    };
  }

  private start(parent: Scope, fields: Partial<Scope>): Scope {
    if (fields.isSubtask) parent.unfinished += 1;
    const { task, isStored } = parent;
    const unit = parent.unit.child();
    return { owner: this, parent, unit, task, isStored, unfinished: 1, isSubtask: false, ...fields };
  }

  private finish(scope: Scope): void {
    if (--scope.unfinished > 0) return;
    scope.unit.end();
    if (scope.isSubtask && scope.parent) this.finish(scope.parent);
  }

  private enter(id: string, scope: Scope): void {
    this.open.set(id, scope);
    SCOPE.enterWith(scope);
  }

  private leave(id: string): void {
    const scope = this.open.get(id);
    this.open.delete(id);
    if (scope) this.finish(scope);
  }
}
