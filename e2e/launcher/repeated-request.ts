import { until } from '../../tools/launcher/until';

/** Sends JSON, repeats the request while the node returns 503, and throws unless it succeeds. */
export function request<Result>(url: string, method: string, path: string, body?: object): Promise<Result> {
  return until(`${method} ${path}`, async () => {
    const response = await fetch(`${url}/${path}`, {
      method,
      ...(body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }),
    });
    const text = await response.text();
    if (response.status === 503) return undefined;
    if (!response.ok) throw new Error(`${method} /${path} returned ${response.status}: ${text}`);
    return (text === '' ? {} : JSON.parse(text)) as Result;
  });
}
