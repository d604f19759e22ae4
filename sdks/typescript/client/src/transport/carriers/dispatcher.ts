import { bodyBytes, joinedBytes } from '../response-body.js';
import { bodyLimit, HeaderMap, type HttpRequest, type HttpResponse, type Transport } from '../transport.js';
import type { Dispatcher, DispatchHandler, NodeBuffer } from './runtime.js';

/** The headers that `fetch` adds. Some firewalls refuse requests without them. */
const DEFAULT_HEADERS = { accept: '*/*', 'accept-encoding': 'gzip', 'user-agent': 'node' };

/**
 * Carries requests with the dispatcher of undici behind Node's `fetch`, because the layer above it costs more than the
 * request itself. Proxies, certificates, tracers and idle connections behave as with `fetch`. It reads whole responses.
 */
export class DispatcherTransport implements Transport {
  constructor(private readonly dispatcher: Dispatcher) {}

  handleRequest(request: HttpRequest): Promise<HttpResponse> {
    return new Promise((resolve, reject) => {
      const { method, body } = request;
      const { origin, pathname, search } = new URL(request.url);
      const headers = { ...DEFAULT_HEADERS, ...request.headers };
      this.dispatcher.dispatch(
        { origin, path: pathname + search, method, headers, body, maxRedirections: 0 },
        new ResponseReader(request, resolve, reject),
      );
    });
  }
}

class ResponseReader implements DispatchHandler {
  private status = 0;
  private readonly headers = new HeaderMap();
  private readonly chunks: Uint8Array[] = [];
  private bytes = 0;
  private abort: ((reason: Error) => void) | undefined;

  constructor(
    private readonly request: HttpRequest,
    private readonly resolve: (response: HttpResponse | Promise<HttpResponse>) => void,
    private readonly reject: (error: Error) => void,
  ) {
    request.deadline.onEnd = (reason) => {
      reject(reason);
      this.abort?.(reason);
    };
  }

  /** A request can be aborted only once it has a connection. */
  onConnect(abort: (reason: Error) => void): void {
    this.abort = abort;
    const { reason } = this.request.deadline;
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
    if (this.bytes <= bodyLimit(status, this.request)) this.chunks.push(chunk);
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
    const isCompressed = bytes.length > 0 && /^(?:x-)?gzip$/i.test(headers.get('content-encoding') ?? '');
    if (!isCompressed) return this.resolve({ status, headers, bytes });
    const body = new Blob([bytes as Uint8Array<ArrayBuffer>])
      .stream()
      .pipeThrough(new DecompressionStream('gzip'));
    const whole = bodyBytes(body, bodyLimit(status, this.request));
    this.resolve(whole.then((result) => ({ status, headers, bytes: result })));
  }

  onError(cause: Error): void {
    this.reject(new Error('the request failed', { cause }));
  }
}
