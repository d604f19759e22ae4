import type { FastifyReply } from 'fastify';
import type { StateError } from '#contracts';
import { problemOf, stateErrorOf } from '../../http/errors';
import { writableOf } from '../../http/http2';

export const LONG_RESPONSE = {
  /** Below the 300 s after which the server, and `fetch` in Node.js, end a silent request. */
  beginAfterMs: 240_000,
  keepAliveMs: 10_000,
};

/** Sends the status 200 and the headers of a reply that was taken over. */
export function beginResponse(reply: FastifyReply, contentType: string): void {
  const response = reply.raw;
  for (const [name, value] of Object.entries(reply.getHeaders())) {
    if (value !== undefined) response.setHeader(name, value);
  }
  response.setHeader('content-type', `${contentType}; charset=utf-8`);
  response.writeHead(200);
}

/**
 * Ends a response that has the status 200, but has failed. Its last line is `{"error": <problem>}`. The connection is then
 * cut, so that a client that doesn't look for this line still takes no part of the response for the whole.
 */
export function cutResponse(reply: FastifyReply, error: StateError): void {
  const response = writableOf(reply.raw);
  if (response.destroyed || response.writableEnded) return;
  response.write(`{"error":${problemOf(error, reply.request.id).json}}\n`, () => reply.raw.destroy(error));
}

/**
 * Returns the result of work that ends soon. For longer work, it sends the response itself and returns `undefined`: the
 * status 200, line breaks that keep the connection open, and the result as JSON, which may begin with white space. If
 * that work fails, the response is cut.
 */
export async function respondWhenDone<Result>(
  reply: FastifyReply,
  work: Promise<Result>,
): Promise<Result | undefined> {
  const response = reply.raw;
  const keepAlive = (): void => {
    if (writableOf(response).destroyed) return;
    if (!response.headersSent) {
      reply.takeOver();
      beginResponse(reply, 'application/json');
    }
    response.write('\n');
    timer = setTimeout(keepAlive, LONG_RESPONSE.keepAliveMs);
  };
  let timer = setTimeout(keepAlive, LONG_RESPONSE.beginAfterMs);
  try {
    const result = await work;
    if (!response.headersSent) return result;
    response.end(JSON.stringify(result));
  } catch (error) {
    if (!response.headersSent) throw error;
    cutResponse(reply, stateErrorOf(error));
  } finally {
    clearTimeout(timer);
  }
  return undefined;
}
