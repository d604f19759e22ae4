// Compares a request with the expectations of a script.
import { isDeepStrictEqual } from 'node:util';
import { callsOf } from './calls.mjs';

/**
 * Returns the first difference between a request and a step, or `undefined`. `captured` stores header values for
 * comparisons in later steps.
 */
export function mismatch(step, seen, captured) {
  const { server, request, path, query, json, text, calls, same_body: bodyName, headers = {} } = step;
  if (server !== undefined && server !== seen.server) return `expected server ${server}, not ${seen.server}`;
  const url = new URL(seen.url, 'http://node');
  if (request !== undefined && request !== `${seen.method} ${ordinaryPath(url.pathname)}`)
    return `expected ${request}`;
  if (path !== undefined && path !== seen.url.split('?')[0]) return `expected the path ${path}`;
  if (query !== undefined && !isDeepStrictEqual(Object.fromEntries(url.searchParams), query)) {
    return `expected the query ${JSON.stringify(query)}`;
  }
  if (json !== undefined && !isDeepStrictEqual(jsonOf(seen.body), json)) {
    return `expected the body ${JSON.stringify(json)}, not ${seen.body}`;
  }
  if (text !== undefined && text !== seen.body) {
    return `expected the body ${JSON.stringify(text)}, not ${JSON.stringify(seen.body)}`;
  }
  if (calls !== undefined && !isDeepStrictEqual(callsOf(seen.body), calls))
    return `expected the calls ${JSON.stringify(calls)}, not ${seen.body}`;
  if (bodyName !== undefined && headerMismatch(seen.body, `$${bodyName}`, captured))
    return 'expected the same body as before';
  for (const [name, expected] of Object.entries(headers)) {
    const difference = headerMismatch(seen.headers[name], expected, captured);
    if (difference !== undefined) return `header ${name}: ${difference}`;
  }
  return undefined;
}

/** Converts a tilde path to the ordinary spelling, in which most cases are written. */
const ordinaryPath = (path) =>
  path.replace(
    /^(\/\w+)\/~(\/.*)/,
    (_, root, rest) => root + rest.replaceAll('~', '%').replaceAll('%7E', '~'),
  );

function headerMismatch(value, expected, captured) {
  if (expected === null) return value === undefined ? undefined : 'expected no value';
  if (value === undefined) return 'missing';
  const [, not, name] = /^(!?)\$(\w+)$/.exec(expected) ?? [];
  if (name === undefined) return value === expected ? undefined : `expected ${expected}, not ${value}`;
  if (not) return captured.get(name) === value ? 'expected another value than before' : undefined;
  if (!captured.has(name)) captured.set(name, value);
  return captured.get(name) === value ? undefined : 'expected the same value as before';
}

function jsonOf(text) {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
