// The model calls and tools of one attempt, which hold its run unless they wait.
import type { AsyncLocalStorage } from 'node:async_hooks';
import type { RunContext } from '@agentstate/client';
import { isErrorForWorker, WorkUnit } from '@agentstate/client/session-log';
import { registerTelemetry } from 'ai';

interface Scope {
  readonly owner: Work;
  readonly unit: WorkUnit;
  readonly tool: string | undefined;
  /** Ends the call with an error, without waiting for its function. */
  readonly fail: (error: unknown) => void;
}

let storage: AsyncLocalStorage<Scope> | undefined;

/** Only a worker loads the module, because the route also runs where Node's modules are missing. */
function scopes(): AsyncLocalStorage<Scope> {
  if (storage) return storage;
  // An agent inside a tool passes the errors of its own tools to its model. Only telemetry reports them.
  registerTelemetry({
    onToolExecutionEnd({ toolOutput }) {
      const scope = storage?.getStore();
      if (scope?.tool === undefined || toolOutput.type !== 'tool-error') return;
      if (isErrorForWorker(toolOutput.error)) scope.fail(toolOutput.error);
    },
  });
  return (storage = new (process.getBuiltinModule('node:async_hooks').AsyncLocalStorage)());
}

export class Work {
  readonly root: WorkUnit = new WorkUnit();
  /** The stored calls by name. An attempt can repeat a request or a round, and `once` warns about a repeated name. */
  readonly results: Map<string, Promise<string>> = new Map();

  constructor(run: RunContext) {
    run.adapt({
      taskOf: () => (this.scope?.tool === undefined ? undefined : { id: this.scope.tool, isTool: true }),
      onWait: () => (this.scope?.unit ?? this.root).wait(),
    });
  }

  /** Holds the run during a function, unless that waits. */
  hold<Result>(call: () => Promise<Result>): Promise<Result> {
    return this.within(this.root.child(), undefined, call);
  }

  /** Runs the code of a tool inside `hold`. A replay must repeat its calls. */
  inTool<Result>(name: string, call: (unit: WorkUnit) => Promise<Result>): Promise<Result> {
    return this.within((this.scope?.unit ?? this.root).child(), name, call);
  }

  private async within<Result>(
    unit: WorkUnit,
    tool: string | undefined,
    call: (unit: WorkUnit) => Promise<Result>,
  ): Promise<Result> {
    try {
      return await new Promise((resolve, fail) => {
        scopes().run({ owner: this, unit, tool, fail }, call, unit).then(resolve, fail);
      });
    } finally {
      unit.end();
    }
  }

  private get scope(): Scope | undefined {
    const scope = scopes().getStore();
    return scope?.owner === this ? scope : undefined;
  }
}
