/** `%7E` is the same character as `~` (RFC 3986, section 2.3), and some gateways encode it. */
const TILDE_PATH = /^(\/(?:v1|admin))\/(?:~|%7e)(\/[^?#]*)/i;
const TILDES = /~|%7e/gi;

/**
 * Converts a URL with a tilde path to the ordinary spelling: `/v1/~/a~2Fb/objects` is `/v1/a%2Fb/objects`. After the
 * segment `~`, which is no valid namespace, escapes begin with `~` instead of `%`. Gateways redirect or decode `%2F`
 * and resolve `%2E%2E`, but leave tilde paths alone. Other URLs stay as they are.
 */
export function percentEncodedUrl(url: string): string {
  return url.replace(TILDE_PATH, (_, root: string, rest: string) => root + rest.replace(TILDES, '%'));
}
