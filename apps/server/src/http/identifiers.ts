import type { IncomingHttpHeaders } from 'node:http';
import { LIMITS, NAMESPACE_PATTERN, type NamespacePattern, RESERVED_NAMESPACE_PREFIX } from '#contracts';
import { invalidField, unknownRoute } from './errors';
import { isWellFormed } from './json-text';

/** Control characters (C0, DEL and C1), not allowed in ids and types. */
const CONTROL_CHARACTERS = /[\u0000-\u001f\u007f-\u009f]/;
/** A string of this many UTF-16 units always fits into the byte limit; most ids are shorter. */
const CHARACTERS_ALWAYS_SHORT_ENOUGH = LIMITS.idBytes / 3;

/** Validates a decoded namespace; throws `invalid_request`. */
export function checkNamespace(ns: string): string {
  if (NAMESPACE_PATTERN.test(ns)) return ns;
  throw invalidField('ns', NOT_A_NAMESPACE);
}

/** Returns `undefined` unless a name ends with `*`. Throws `invalid_request` if no namespace can match it. */
export function patternOf(name: string): NamespacePattern | undefined {
  if (!name.endsWith('*')) return undefined;
  const text = name.slice(0, -1);
  const reason = text === '' ? undefined : dataNamespaceError(text);
  if (reason !== undefined) throw invalidField('ns', reason);
  return { text, isPrefix: true };
}

const NOT_A_NAMESPACE = `must have 1 to ${LIMITS.namespaceCharacters} characters out of A-Z a-z 0-9 . _ : / ~ - and start with a letter or digit`;

/** Describes why a text is not the name of a namespace with objects; `undefined` if it is. */
export function dataNamespaceError(ns: unknown): string | undefined {
  if (typeof ns !== 'string' || !NAMESPACE_PATTERN.test(ns)) return NOT_A_NAMESPACE;
  return ns.startsWith(RESERVED_NAMESPACE_PREFIX) ? 'must not be a reserved namespace' : undefined;
}

/** Validates a decoded id; throws `invalid_request`. */
export function checkId(id: string, field = 'id'): string {
  const reason = idError(id);
  if (reason === undefined) return id;
  throw invalidField(field, reason);
}

/** Describes why an id is invalid; `undefined` for a valid one. */
export function idError(id: unknown): string | undefined {
  if (typeof id !== 'string') return 'must be a string';
  if (id.length === 0) return 'must not be empty';
  if (id.length > CHARACTERS_ALWAYS_SHORT_ENOUGH && Buffer.byteLength(id) > LIMITS.idBytes) {
    return `must be at most ${LIMITS.idBytes} bytes of UTF-8`;
  }
  if (CONTROL_CHARACTERS.test(id)) return 'must not contain control characters';
  if (!isWellFormed(id)) return 'must be valid Unicode, without lone surrogates';
  return undefined;
}

/** Returns a required path segment. */
export function pathParameter(params: unknown, name: 'ns' | 'id' | 'key' | 'name' | 'node_id'): string {
  const value = (params as Record<string, string | undefined>)[name];
  if (value === undefined) throw unknownRoute();
  return value;
}

/** W3C Trace Context, section 3.2. Receivers ignore a header of any other form. */
const TRACEPARENT = /^(?!ff)[\da-f]{2}-(?!0{32})[\da-f]{32}-(?!0{16})[\da-f]{16}-[\da-f]{2}$/;

export function traceOf({ traceparent }: IncomingHttpHeaders): string | undefined {
  return typeof traceparent === 'string' && TRACEPARENT.test(traceparent) ? traceparent : undefined;
}
