import { runInThisContext } from 'node:vm';
import type { Dispatcher } from '../src/transport/carriers/runtime.js';

export const GLOBAL_DISPATCHER = Symbol.for('undici.globalDispatcher.1');

/** Jest hides Node's dispatcher from tests, so clients would use `fetch`. This makes them work as in a program. */
export function exposeNodeDispatcher(): void {
  const outer = runInThisContext('Headers, globalThis') as Record<symbol, unknown>;
  Object.assign(globalThis, { [GLOBAL_DISPATCHER]: outer[GLOBAL_DISPATCHER] });
}

export interface SharedCounts {
  /** The calls in shared requests with the status 200. */
  calls: number;
  /** The shared requests whose results came from an idempotency record. */
  replays: number;
}

/** Counts the shared requests of all clients with default options, and loses every nth successful response to one. */
export function observeSharedRequests(lostEvery = Infinity): SharedCounts {
  exposeNodeDispatcher();
  const agent = Reflect.get(globalThis, GLOBAL_DISPATCHER) as Dispatcher;
  const counts = { calls: 0, replays: 0 };
  let responses = 0;
  const dispatch: Dispatcher['dispatch'] = (options, handler) => {
    const { path, body } = options as { readonly path: string; readonly body: string };
    const onHeaders = handler.onHeaders.bind(handler);
    handler.onHeaders = (status, headers) => {
      if (status !== 200 || !/\/calls(?:\?|$)/.test(path)) return onHeaders(status, headers);
      if (++responses % lostEvery === 0) handler.onError(new Error('the response was lost'));
      else counts.calls += (JSON.parse(body.split('\n')[0] ?? '') as unknown[]).length;
      if (headers.some((text) => /^idempotency-replayed$/i.test(text.toString('latin1')))) counts.replays++;
      return onHeaders(status, headers);
    };
    return agent.dispatch(options, handler);
  };
  Reflect.set(globalThis, GLOBAL_DISPATCHER, { dispatch });
  return counts;
}
