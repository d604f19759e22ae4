// Turns names, items and messages into strings that the server accepts.
import { Sha256 } from '../streams/digest.js';

const PREVIEW_CHARACTERS = 200;
const SEARCHED_CHARACTERS = 32_768;
/** The server rejects lone surrogates, and a control character takes six bytes of a request. */
const UNREADABLE = /\p{Surrogate}|(?![\t\n])\p{Control}/gu;

/** `waiting`: the last run needs an approval or other input. `failed`: it has ended with an error. */
export type SessionStatus = 'idle' | 'waiting' | 'failed';

/** The readable form of an item, for lists and searches. */
export interface Message {
  /** For example `user`, `assistant` or `tool`. */
  readonly role: string;
  /** In a summary, only the first 200 characters. */
  readonly text: string;
}

/** Turns any name into a distinct segment of an id. Short, plain names stay readable. */
export function segment(name: string): string {
  // A query would drop a condition that is undefined, and find the sessions of everyone.
  if (name === undefined || name === null)
    throw new TypeError(`a session id or project key is ${String(name)}; pass a string`);
  if (/^[\w.:@-]{1,120}$/.test(name)) return name;
  // Hashes UTF-16, because UTF-8 would give all lone surrogates the same bytes.
  const units = new DataView(new ArrayBuffer(2 * name.length));
  for (let at = 0; at < name.length; at++) units.setUint16(2 * at, name.charCodeAt(at), true);
  const hash = new Sha256();
  hash.update(new Uint8Array(units.buffer));
  return `~${hash.digest()}`;
}

/**
 * A replacer for `JSON.stringify`, which would turn NaN and Infinity into null. A `bigint` is refused too, because the
 * frameworks could not send it to a model.
 */
export function refuseOddNumber(key: string, value: unknown): unknown {
  if (typeof value !== 'bigint' && (typeof value !== 'number' || Number.isFinite(value))) return value;
  const number = typeof value === 'bigint' ? `the bigint ${value}` : value;
  throw new TypeError(`a session cannot store ${number} (in ${JSON.stringify(key)}); use a string`);
}

/** Returns the text of a message's content: a string, a block with a `text`, or an array of both. */
export function textOf(content: unknown): string {
  return [content]
    .flat()
    .map((block) => (typeof block === 'string' ? block : (block as { text?: unknown } | undefined)?.text))
    .filter((text) => typeof text === 'string')
    .join('\n');
}

export const readable = (text: string, characters = PREVIEW_CHARACTERS): string =>
  text.slice(0, characters).replace(UNREADABLE, ' ');

export function previewOf(messages: readonly Message[]): Message | undefined {
  const last = messages.filter(({ text }) => text).at(-1);
  return last && { role: readable(last.role), text: readable(last.text) };
}

export function wordsOf(messages: readonly Message[]): string {
  const texts = messages.map(({ text }) => text.slice(0, SEARCHED_CHARACTERS)).filter(Boolean);
  return readable(texts.join('\n'), SEARCHED_CHARACTERS);
}

export const bytesOf = (text: string): number => new TextEncoder().encode(text).length;
