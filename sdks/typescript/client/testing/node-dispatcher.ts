import { runInThisContext } from 'node:vm';

export const GLOBAL_DISPATCHER = Symbol.for('undici.globalDispatcher.1');

/** Jest hides Node's dispatcher from tests, so clients would use `fetch`. This makes them work as in a program. */
export function exposeNodeDispatcher(): void {
  const outer = runInThisContext('Headers, globalThis') as Record<symbol, unknown>;
  Object.assign(globalThis, { [GLOBAL_DISPATCHER]: outer[GLOBAL_DISPATCHER] });
}
