import { ConfigurationError } from './errors.js';

/** 128 random bits. `crypto.randomUUID` exists only in secure contexts. */
export function randomId(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
}

/** Encodes an id for a path. The transport protects the ids `.` and `..` from URL parsers. */
export function encodedId(id: string): string {
  if (id === '') throw new ConfigurationError('"" cannot be used as an id in a request path; use another id');
  return encodeURIComponent(id);
}
