// Lets `config.store` work after its graph. LangGraph gives the nodes a wrapper of the store, whose queue stops with the graph
// and leaves all remaining and later calls pending indefinitely.
import { AsyncBatchedStore } from '@langchain/langgraph';
import { AgentStateStore } from '../store.js';

const CALLS = ['get', 'search', 'put', 'delete'] as const;

type Calls = Record<(typeof CALLS)[number], (...given: unknown[]) => Promise<unknown>>;

interface Wrapper extends Calls {
  readonly store: Calls;
  stop: (this: Wrapper) => Promise<void>;
}

const stopped = new WeakSet<Wrapper>();
/** Resolves when all calls in the queue of a wrapper have ended. */
const queued = new WeakMap<Wrapper, Promise<void>>();
let isInstalled = false;

/** Changes only the wrappers of an {@link AgentStateStore}. */
export function completeLateCalls(): void {
  if (isInstalled) return;
  isInstalled = true;
  const wrappers = AsyncBatchedStore.prototype as unknown as Wrapper;
  const { stop } = wrappers;
  wrappers.stop = async function (): Promise<void> {
    stopped.add(this);
    await queued.get(this);
    return stop.call(this);
  };
  for (const name of CALLS) {
    const enqueue = wrappers[name];
    wrappers[name] = async function (this: Wrapper, ...given: unknown[]): Promise<unknown> {
      if (!(this.store instanceof AgentStateStore)) return enqueue.apply(this, given);
      if (stopped.has(this)) {
        await queued.get(this);
        // In the caller's async context, so that the store can refuse the run of another tenant.
        return (this.store as Calls)[name](...given);
      }
      const result = enqueue.apply(this, given);
      queued.set(
        this,
        Promise.allSettled([queued.get(this), result]).then(() => undefined),
      );
      return result;
    };
  }
}
