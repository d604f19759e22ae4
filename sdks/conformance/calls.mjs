// The body of a shared request and of its response: a line with a JSON array of heads, then a line for each call.

export const CALLS_TYPE = 'application/vnd.agentstate.calls';

/** Returns the head of each call, with its body as `json`; `undefined` if the text is no shared request. */
export function callsOf(text) {
  const [heads, ...lines] = text.split('\n');
  try {
    return JSON.parse(heads).map((head, at) => (lines[at] ? { ...head, json: JSON.parse(lines[at]) } : head));
  } catch {
    return undefined;
  }
}

/** Formats results as a node does. `jsonOf` returns the body of a result. */
export function resultsText(results, jsonOf) {
  const heads = results.map(({ alone, status = 200, commit_seq, headers }) =>
    alone ? { alone } : { status, commit_seq, headers },
  );
  return [heads, ...results.map(jsonOf)].map((json) => `${JSON.stringify(json) ?? ''}\n`).join('');
}
