import { StateError } from '#contracts';
import { invalidField } from './errors';

/**
 * Parses the query string of a URL. A bad escape or a repeated name is `invalid_request`. The values of names such as
 * `tag.priority` are collected in one object, `tag.`.
 */
export function queryParameters(url: string): object {
  const question = url.indexOf('?');
  if (question === -1) return NO_PARAMETERS;
  const parameters = Object.create(null) as Record<string, unknown>;
  for (const part of url.slice(question + 1).split('&')) {
    if (part === '') continue;
    const equals = part.indexOf('=');
    const name = decode(equals === -1 ? part : part.slice(0, equals));
    const isTag = name.startsWith(TAG);
    if (isTag) parameters[TAG] ??= Object.create(null);
    const target = isTag ? (parameters[TAG] as Record<string, unknown>) : parameters;
    const key = isTag ? name.slice(TAG.length) : name;
    if (key in target) throw invalidField(name, 'is given more than once');
    target[key] = equals === -1 ? '' : decode(part.slice(equals + 1));
  }
  return parameters;
}

const NO_PARAMETERS: object = Object.freeze({});
const TAG = 'tag.';

function decode(text: string): string {
  try {
    return decodeURIComponent(text.replaceAll('+', ' '));
  } catch {
    throw new StateError('invalid_request', 'The query string is malformed. Percent-encode it as UTF-8.');
  }
}
