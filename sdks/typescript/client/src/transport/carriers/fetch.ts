import { bodyBytes } from '../response-body.js';
import { bodyLimit, type HttpRequest, type HttpResponse, isSuccess, type Transport } from '../transport.js';

/** Carries requests with a `fetch`, which every runtime has. */
export class FetchTransport implements Transport {
  constructor(private readonly fetch: typeof globalThis.fetch) {}

  async handleRequest(request: HttpRequest): Promise<HttpResponse> {
    const { url, method, headers, body } = request;
    const controller = new AbortController();
    request.deadline.onEnd = (reason) => controller.abort(reason);
    // Browsers and edge runtimes reject their `fetch` as a method of another object.
    const { fetch } = this;
    const response = await fetch(url, {
      method,
      headers,
      ...(body !== undefined && { body: body as RequestInit['body'] & {} }),
      redirect: 'manual',
      signal: controller.signal,
    });
    const { status } = response;
    if (request.streams && isSuccess(status))
      return { status, headers: response.headers, bytes: undefined, stream: response.body };
    const bytes = await bodyBytes(response.body, bodyLimit(status, request));
    return { status, headers: response.headers, bytes };
  }
}
