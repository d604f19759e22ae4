import type { ApiError } from '#client';
import { type RequestOverrides, tokenAdvice, withClient } from '../client/connection';
import type { Terminal } from '../terminal';

/** Connection options of the admin commands. */
export interface ClientOptions {
  readonly endpoint?: string;
  readonly token?: string;
}

/** Enough retries to skip an unavailable node. A `POST` is sent only once, because a retry could run it twice. */
const RETRY = { maxRetries: 2 };
const ONCE = { maxRetries: 0 };

/** Sends admin requests and converts errors into messages that name the next step. */
export class AdminClient {
  constructor(
    private readonly options: ClientOptions,
    private readonly terminal: Terminal,
  ) {}

  /** Returns the JSON response; throws a {@link CommandFailure} on an error. */
  async send(method: string, path: string, body?: object, overrides?: RequestOverrides): Promise<unknown> {
    const settings: RequestOverrides = {
      retry: method === 'POST' ? ONCE : RETRY,
      advice: adviceFor,
      ...overrides,
    };
    const { json } = await withClient(
      this.options,
      this.terminal,
      (client) => client.request(method, path, { ...(body && { body }) }),
      settings,
    );
    return json ?? {};
  }
}

function adviceFor({ code, status, problem }: ApiError): string | undefined {
  // Another node would have the same incomplete snapshot.
  if ('snapshot_id' in problem) return '';
  if (status === 401 || status === 403) return tokenAdvice('--ns admin://global --ops ADMIN');
  return code === 'timeout'
    ? '\nThe request may have succeeded. Check agentstate cluster status before you retry.'
    : undefined;
}
