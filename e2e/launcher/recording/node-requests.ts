import http from 'node:http';
import type { ClusterNode } from '../cluster-node';
import { readResponse } from '../response';

export interface NodeRequest {
  readonly method: string;
  /** Path below the namespace. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: object;
}

export interface Reply {
  readonly status: number;
  readonly headers: http.IncomingHttpHeaders;
  readonly json: Readonly<Record<string, unknown>> | undefined;
}

/** Timeout after which the outcome of a request counts as unknown. */
const TIMEOUT_MS = 2_500;

/**
 * Sends requests for one namespace over persistent connections. Errors have the `code` of the connection's error, or
 * `timeout`.
 */
export class NodeRequests {
  private readonly agent = new http.Agent({ keepAlive: true, maxSockets: Infinity });
  private readonly base: string;

  constructor(ns: string) {
    this.base = `/v1/${encodeURIComponent(ns)}`;
  }

  close(): void {
    this.agent.destroy();
  }

  async send(node: ClusterNode, { method, path, headers = {}, body }: NodeRequest): Promise<Reply> {
    const sent = body === undefined ? undefined : JSON.stringify(body);
    const request = http.request({
      agent: this.agent,
      host: '127.0.0.1',
      port: node.ports.http,
      method,
      path: `${this.base}${path}`,
      headers: {
        ...headers,
        ...(sent !== undefined && {
          'content-type': 'application/json',
          'content-length': Buffer.byteLength(sent),
        }),
      },
    });
    const timeout = setTimeout(
      () => request.destroy(Object.assign(new Error('no response in time'), { code: 'timeout' })),
      TIMEOUT_MS,
    );
    request.on('close', () => clearTimeout(timeout));
    const response = readResponse(request);
    request.end(sent);
    const { text, ...reply } = await response;
    return { ...reply, json: text === '' ? undefined : (JSON.parse(text) as Record<string, unknown>) };
  }
}
