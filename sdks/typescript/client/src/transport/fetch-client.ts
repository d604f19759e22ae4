import { bodyLimit, type HttpResponse, isSuccess, type OutgoingRequest, type Reception } from './http.js';
import { bodyBytes } from './response-body.js';

/** Sends a request with `fetch`, which every runtime has. */
export async function sendWithFetch(
  fetch: typeof globalThis.fetch,
  url: string,
  { method, headers, body }: OutgoingRequest,
  reception: Reception,
): Promise<HttpResponse> {
  const controller = new AbortController();
  reception.deadline.onEnd = (reason) => controller.abort(reason);
  const response = await fetch(url, {
    method,
    headers,
    ...(body !== undefined && { body: body as RequestInit['body'] & {} }),
    redirect: 'manual',
    signal: controller.signal,
  });
  const { status } = response;
  if (reception.streams && isSuccess(status))
    return { status, headers: response.headers, bytes: undefined, stream: response.body };
  const bytes = await bodyBytes(response, bodyLimit(status, reception));
  return { status, headers: response.headers, bytes };
}
