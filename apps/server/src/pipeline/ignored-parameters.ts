import type { ApiRequest } from './request';

/** Even with every character percent-encoded, the header fits into the 4 KiB that nginx allows by default. */
const MAX_NAMES = 8;
const MAX_NAME_CHARACTERS = 32;

/**
 * Returns the names of the query parameters that an admin route ignores, if there are any. A route that has always
 * had parameters refuses unknown ones. The others can't, because earlier releases accepted such requests.
 */
export function ignoredParameters({ route, url }: ApiRequest): readonly string[] | undefined {
  if (!route?.url.startsWith('/admin/') || route.url === '/admin/*') return undefined;
  if (route.query && !route.addedParameters) return undefined;
  const question = url.indexOf('?');
  const given = question === -1 ? [] : [...new URLSearchParams(url.slice(question)).keys()];
  const names = given.filter((name) => !route.addedParameters?.includes(name));
  if (names.length === 0) return undefined;
  return names
    .slice(0, MAX_NAMES)
    .map((name) => name.slice(0, MAX_NAME_CHARACTERS).replace(/[\ud800-\udbff]$/, ''));
}
