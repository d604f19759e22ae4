/** Sends a request such as `PUT /v1/a/objects/b` with a token. */
export function sendAs(
  token: string,
  { url }: { readonly url: string },
  request: string,
  body?: object,
): Promise<Response> {
  const [method, path] = request.split(' ');
  const headers = {
    authorization: `Bearer ${token}`,
    'content-type': 'application/json',
    'mcp-session-id': 'session',
  };
  return fetch(`${url}${path}`, { method, headers, body: body && JSON.stringify(body) });
}

/** Like {@link sendAs}; returns `ok` or the code of the error. */
export async function outcomeOf(...request: Parameters<typeof sendAs>): Promise<string> {
  const response = await sendAs(...request);
  const text = await response.text();
  return response.ok ? 'ok' : (JSON.parse(text) as { code: string }).code;
}

/** The last event of a watch whose token has lost its permission. */
export const REVOKED_EVENT = '{"type":"END","reason":"token_revoked"}';
