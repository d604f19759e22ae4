import type { SendOptions, TestResponse, TestServer } from './test-server';

export interface TestCall {
  readonly op: string;
  readonly id?: unknown;
  readonly headers?: Record<string, string>;
  readonly minimal?: boolean;
  readonly base64?: boolean;
  /** The call's line. */
  readonly body?: string;
}

export interface TestResult {
  readonly status?: number;
  readonly commit_seq?: number;
  readonly headers?: Record<string, string>;
  readonly alone?: true;
  readonly text: string;
  readonly json: Record<string, unknown> | undefined;
}

export const CALLS_TYPE = { 'content-type': 'application/vnd.agentstate.calls' };

export function framed(calls: readonly TestCall[]): string {
  const heads = calls.map((call) => ({ ...call, body: undefined }));
  return [JSON.stringify(heads), ...calls.map(({ body = '' }) => body)].join('\n');
}

export function resultsOf(text: string): readonly TestResult[] {
  const [heads = '', ...lines] = text.split('\n');
  return (JSON.parse(heads) as object[]).map((head, at) => {
    const line = lines[at] ?? '';
    return { ...head, text: line, json: line === '' ? undefined : (JSON.parse(line) as TestResult['json']) };
  });
}

/** Sends calls in one request. There are no results if the request fails as a whole. */
export async function share(
  test: TestServer,
  ns: string,
  calls: readonly TestCall[],
  options: SendOptions = {},
): Promise<TestResponse & { readonly results: readonly TestResult[] }> {
  const headers = { ...CALLS_TYPE, ...options.headers };
  const response = await test.send('POST', `/v1/${ns}/calls`, { ...options, headers, body: framed(calls) });
  return { ...response, results: response.status === 200 ? resultsOf(response.text) : [] };
}
