// Reports whether the program has changed the runtime's HTTP client. In case of doubt it has, which only costs speed.
// Node's modules are not imported, so bundlers for other runtimes have nothing to resolve.

/** All copies of undici, in Node and from npm, share their dispatcher here. The number is the version of its interface. */
const GLOBAL_DISPATCHER = Symbol.for('undici.globalDispatcher.1');
const GLOBAL_DISPATCHER_2 = Symbol.for('undici.globalDispatcher.2');

export interface DispatchHandler {
  onConnect(abort: (reason: Error) => void): void;
  onHeaders(status: number, namesAndValues: readonly NodeBuffer[]): boolean;
  onData(chunk: Uint8Array): boolean;
  onComplete(): void;
  onError(error: Error): void;
}

export interface Dispatcher {
  dispatch(options: object, handler: DispatchHandler): unknown;
}

/** The part of Node's `Buffer` that the carriers use. */
export interface NodeBuffer extends Uint8Array {
  readUInt32BE(offset: number): number;
  writeUInt32BE(value: number, offset: number): number;
  write(text: string, offset: number, encoding: 'latin1' | 'utf8'): number;
  toString(encoding?: 'latin1', start?: number, end?: number): string;
}

/** The part of Node's `Socket` and `TLSSocket` that channels use. */
export interface NodeSocket {
  readonly destroyed: boolean;
  readonly localAddress: string;
  readonly localPort: number;
  readonly remoteAddress: string | undefined;
  readonly remotePort: number | undefined;
  on(event: 'data', listener: (chunk: NodeBuffer) => void): unknown;
  on(event: 'error' | 'end' | 'close', listener: (error?: unknown) => void): unknown;
  once(event: string, listener: (chunk?: unknown) => void): unknown;
  write(content: Uint8Array | string): unknown;
  readonly writableCorked: number;
  cork(): void;
  uncork(): void;
  setNoDelay(): unknown;
  destroy(): unknown;
  unref(): unknown;
  getSession?(): Uint8Array | undefined;
  isSessionReused?(): boolean;
}

interface NodeModules {
  'node:buffer': {
    readonly Buffer: {
      allocUnsafe(bytes: number): NodeBuffer;
      byteLength(content: string | Uint8Array): number;
      from(memory: ArrayBufferLike, offset: number, length: number): NodeBuffer;
    };
  };
  'node:process': { nextTick(callback: () => void): void };
  'node:diagnostics_channel': {
    hasSubscribers(name: string): boolean;
    subscribe(name: string, listener: (message: never) => void): void;
    unsubscribe(name: string, listener: (message: never) => void): void;
  };
  'node:net': { connect(options: object): NodeSocket };
  'node:tls': NodeModules['node:net'];
  'node:util': { readonly types: { isProxy(value: unknown): boolean } };
}

const host = globalThis as unknown as {
  readonly [GLOBAL_DISPATCHER]?: Dispatcher;
  readonly [GLOBAL_DISPATCHER_2]?: object;
  readonly navigator?: { readonly userAgent?: string };
  readonly process: { getBuiltinModule(name: string): unknown };
};

/** Other runtimes imitate `process`, but have their own user agent. Node 20 has none. */
const IS_NODE =
  typeof host.process?.getBuiltinModule === 'function' &&
  (host.navigator?.userAgent ?? 'Node.js').startsWith('Node.js');

const modules: Partial<NodeModules> = {};

/** Throws in other runtimes than Node. */
export const nodeModule = <Name extends keyof NodeModules>(name: Name): NodeModules[Name] =>
  (modules[name] ??= host.process.getBuiltinModule(name) as NodeModules[Name]);

const isProxy = (value: unknown): boolean => nodeModule('node:util').types.isProxy(value);

/**
 * A replacement that is older than this module can't be compared with the original, so the standard's declaration must
 * do: `fetch(input, init?)`. Spies copy that declaration, but add properties or are proxies.
 */
function isDeclaredAsBuiltIn(fetch: unknown): boolean {
  if (typeof fetch !== 'function' || fetch.name !== 'fetch') return false;
  // Deno and workerd declare no parameter.
  if (!IS_NODE) return fetch.length <= 1;
  const properties = Reflect.ownKeys(fetch).map(String).join();
  return fetch.length === 1 && properties === 'length,name,prototype' && !isProxy(fetch);
}

let builtInFetch: unknown;

/** Whether the global `fetch` is the runtime's own. */
export function hasBuiltInFetch(): boolean {
  const { fetch } = globalThis;
  if (builtInFetch === undefined && isDeclaredAsBuiltIn(fetch)) builtInFetch = fetch;
  return builtInFetch !== undefined && fetch === builtInFetch;
}

// From here on, every replacement is recognized, whatever its declaration.
hasBuiltInFetch();

/** Returns the dispatcher behind the global `fetch`, or `undefined` unless that function is Node's own. */
export const nodeDispatcher = (): Dispatcher | undefined =>
  IS_NODE && hasBuiltInFetch() ? host[GLOBAL_DISPATCHER] : undefined;

/** Whether a dispatcher only opens connections: it is no mock or proxy, and has no interceptor. */
export function isPlainAgent(dispatcher: Dispatcher): boolean {
  // From undici 8 on, the first version of the interface wraps the second.
  const isWrapper = dispatcher.constructor?.name === 'Dispatcher1Wrapper';
  const agent = isWrapper ? host[GLOBAL_DISPATCHER_2] : dispatcher;
  return agent?.constructor?.name === 'Agent' && !isProxy(agent) && !Object.hasOwn(agent, 'dispatch');
}

/** Whether a tracer, such as OpenTelemetry or Sentry, observes the requests of undici. */
export const isTraced = (): boolean =>
  nodeModule('node:diagnostics_channel').hasSubscribers('undici:request:create');
