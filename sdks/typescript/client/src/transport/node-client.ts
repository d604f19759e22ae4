// Node's `fetch` is a layer over a dispatcher of undici, and that layer costs more than the request itself. This client
// uses the same dispatcher directly, so proxies, certificates, instrumentations and idle connections behave as with
// `fetch`. It imports nothing, so bundlers for other runtimes have nothing to resolve.
import { bodyLimit, HeaderMap, type HttpResponse, type OutgoingRequest, type Reception } from './http.js';
import { joinedBytes } from './response-body.js';

/** All copies of undici, in Node and from npm, share their dispatcher here. The number is the version of its interface. */
const GLOBAL_DISPATCHER = Symbol.for('undici.globalDispatcher.1');

interface NodeBuffer {
  toString(encoding: 'latin1'): string;
}

interface DispatchHandler {
  onConnect(abort: (reason: Error) => void): void;
  onHeaders(status: number, namesAndValues: readonly NodeBuffer[]): boolean;
  onData(chunk: Uint8Array): boolean;
  onComplete(): void;
  onError(error: Error): void;
}

export interface Dispatcher {
  dispatch(options: object, handler: DispatchHandler): unknown;
}

type Decompress = (
  bytes: Uint8Array,
  options: { readonly maxOutputLength: number },
  done: (error: (Error & { readonly code?: string }) | null, result: Uint8Array) => void,
) => void;

interface NodeGlobals {
  readonly [GLOBAL_DISPATCHER]?: Dispatcher;
  readonly process?: {
    getBuiltinModule?(name: 'node:diagnostics_channel'): { hasSubscribers(name: string): boolean };
    getBuiltinModule?(name: 'node:zlib'): Record<'unzip' | 'inflateRaw' | 'brotliDecompress', Decompress>;
  };
}

const host = globalThis as NodeGlobals;

let lastFetch: unknown;
let lastOrigin: 'node' | 'other runtime' | 'program' = 'program';

/** A program may replace the global `fetch` at any time, also before it loads this module. */
function originOfFetch(): typeof lastOrigin {
  const { fetch } = globalThis;
  if (fetch === lastFetch) return lastOrigin;
  lastFetch = fetch;
  const source = typeof fetch === 'function' ? Function.prototype.toString.call(fetch) : '';
  // Node loads undici, which creates the dispatcher, on the first use of one of its classes.
  if (source.includes('internal/deps/undici') && typeof Headers === 'function') return (lastOrigin = 'node');
  // Deno's `fetch` is written in JavaScript.
  const isBuiltIn = /^function fetch\(\) \{\s*\[native code\]/.test(source) || 'Deno' in globalThis;
  return (lastOrigin = isBuiltIn ? 'other runtime' : 'program');
}

export const hasBuiltInFetch = (): boolean => originOfFetch() !== 'program';

/** Returns the dispatcher that the global `fetch` would use, or `undefined` unless that is Node's own. */
export const nodeDispatcher = (): Dispatcher | undefined =>
  originOfFetch() === 'node' && host.process?.getBuiltinModule ? host[GLOBAL_DISPATCHER] : undefined;

let lastDispatcher: Dispatcher | undefined;
let diagnostics: { hasSubscribers(name: string): boolean } | undefined;

/** Whether a dispatcher is the one that Node creates, which has no proxy or interceptor, and no tracer subscribes to it. */
export function isUnobserved(dispatcher: Dispatcher): boolean {
  if (dispatcher !== lastDispatcher) {
    lastDispatcher = dispatcher;
    // Only the copy of undici in Node is bundled, which leaves this call in the class.
    const isOfNode = String(dispatcher.constructor).includes('__name(this, "Agent")');
    const isUnchanged = dispatcher.dispatch === (dispatcher.constructor.prototype as Dispatcher).dispatch;
    diagnostics =
      isOfNode && isUnchanged ? host.process?.getBuiltinModule?.('node:diagnostics_channel') : undefined;
  }
  return (
    diagnostics?.hasSubscribers('undici:request:create') === false && !Object.hasOwn(dispatcher, 'dispatch')
  );
}

/** The headers that `fetch` adds. Some firewalls refuse requests without them. */
const DEFAULT_HEADERS = { accept: '*/*', 'accept-encoding': 'gzip, deflate, br', 'user-agent': 'node' };
/** An origin and a path that the URL parser would leave unchanged. */
const PLAIN_URL = /^(https?:\/\/[^/]+)((?:\/(?!\.|%2[eE])[\w.~%!()*:@-]*)+(?:\?[\w.~%!()*:@=&+-]+)?)$/;

/** Sends a request and reads the whole response. The names of its headers must be in lower case. */
export function sendWithDispatcher(
  dispatcher: Dispatcher,
  url: string,
  { method, headers, body }: OutgoingRequest,
  reception: Reception,
): Promise<HttpResponse> {
  return new Promise((resolve, reject) => {
    const [, origin, path] = PLAIN_URL.exec(url) ?? partsOf(new URL(url));
    dispatcher.dispatch(
      { origin, path, method, headers: { ...DEFAULT_HEADERS, ...headers }, body, maxRedirections: 0 },
      new ResponseReader(reception, resolve, reject),
    );
  });
}

const partsOf = ({ href, origin, pathname, search }: URL): string[] => [href, origin, pathname + search];

class ResponseReader implements DispatchHandler {
  private status = 0;
  private readonly headers = new HeaderMap();
  private readonly chunks: Uint8Array[] = [];
  private bytes = 0;
  private abort: ((reason: Error) => void) | undefined;

  constructor(
    private readonly reception: Reception,
    private readonly resolve: (response: HttpResponse | Promise<HttpResponse>) => void,
    private readonly reject: (error: Error) => void,
  ) {
    reception.deadline.onEnd = (reason) => {
      reject(reason);
      this.abort?.(reason);
    };
  }

  /** A request can be aborted only once it has a connection. */
  onConnect(abort: (reason: Error) => void): void {
    this.abort = abort;
    const { reason } = this.reception.deadline;
    if (reason !== undefined) abort(reason);
  }

  onHeaders(status: number, namesAndValues: readonly NodeBuffer[]): boolean {
    if (status < 200) return true;
    this.status = status;
    for (let at = 0; at < namesAndValues.length; at += 2) {
      const name = namesAndValues[at]?.toString('latin1') ?? '';
      this.headers.append(name.toLowerCase(), namesAndValues[at + 1]?.toString('latin1').trim() ?? '');
    }
    return true;
  }

  onData(chunk: Uint8Array): boolean {
    const { status, headers } = this;
    this.bytes += chunk.length;
    if (this.bytes <= bodyLimit(status, this.reception)) this.chunks.push(chunk);
    else {
      this.resolve({ status, headers, bytes: undefined });
      this.abort?.(new Error('the response is too large'));
    }
    return true;
  }

  onComplete(): void {
    const { status, headers, chunks } = this;
    // A single chunk is a view of the connection's buffer, which callers must not see.
    const bytes = chunks.length === 1 ? new Uint8Array(chunks[0] as Uint8Array) : joinedBytes(chunks);
    const encoding = headers.get('content-encoding');
    if (encoding === null || bytes.length === 0) return this.resolve({ status, headers, bytes });
    const whole = decompressed(bytes, encoding, bodyLimit(status, this.reception));
    this.resolve(whole.then((result) => ({ status, headers, bytes: result })));
  }

  onError(cause: Error): void {
    this.reject(new Error('the request failed', { cause }));
  }
}

/** Like `fetch`, leaves an unknown encoding alone. Returns `undefined` if the result exceeds `maxBytes`. */
async function decompressed(
  content: Uint8Array,
  encodings: string,
  maxBytes: number,
): Promise<Uint8Array | undefined> {
  let bytes: Uint8Array | undefined = content;
  for (const encoding of encodings.toLowerCase().split(',').reverse()) {
    const given: Uint8Array = bytes;
    const decompress = decompressor(encoding.trim(), given);
    if (decompress === undefined) break;
    bytes = await new Promise<Uint8Array | undefined>((resolve, reject) =>
      decompress(given, { maxOutputLength: Math.min(maxBytes, MAX_BUFFER_BYTES) }, (cause, result) => {
        if (cause === null) resolve(new Uint8Array(result));
        else if (cause.code === 'ERR_BUFFER_TOO_LARGE') resolve(undefined);
        else reject(new Error('the response is corrupt', { cause }));
      }),
    );
    if (bytes === undefined) break;
  }
  return bytes;
}

/** The largest buffer of Node 20. */
const MAX_BUFFER_BYTES = 2 ** 32;

function decompressor(encoding: string, [first = 0]: Uint8Array): Decompress | undefined {
  const zlib = host.process?.getBuiltinModule?.('node:zlib');
  if (encoding === 'br') return zlib?.brotliDecompress;
  // Some servers omit the header of zlib (RFC 9110, section 8.4.1.2).
  if (encoding === 'deflate' && (first & 0x0f) !== 0x08) return zlib?.inflateRaw;
  return ['gzip', 'x-gzip', 'deflate'].includes(encoding) ? zlib?.unzip : undefined;
}
