import { ConfigurationError } from './errors.js';

const HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'));
const RANDOM = new Uint8Array(16);

/** 128 random bits. `crypto.randomUUID` exists only in secure contexts. */
export function randomId(): string {
  let id = '';
  for (const byte of crypto.getRandomValues(RANDOM)) id += HEX[byte] as string;
  return id;
}

/** Encodes an id for a path. The sender protects the ids `.` and `..` from URL parsers. */
export function encodedId(id: string): string {
  if (id === '') throw new ConfigurationError('"" cannot be used as an id in a request path; use another id');
  return encodeURIComponent(id);
}
