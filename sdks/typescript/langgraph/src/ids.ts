// The ids of stored objects; see FORMAT.md.
import { createHash } from 'node:crypto';
import { isWellFormed } from './json.js';

/** Four segments and a digest fit into the 512 bytes of an id. */
const SEGMENT_CHARACTERS = 100;
export const ID_BYTES = 512;
/** Leaves room for a digest, a key, and the rest of the id of a part. */
const LEADING_CHARACTERS = 352;
const PART_SUFFIX_CHARACTERS = 32;

/** Returns 132 bits of the SHA-256 digest. */
export function digest(...parts: readonly (string | Uint8Array)[]): string {
  const hash = createHash('sha256');
  for (const part of parts) hash.update(part);
  return hash.digest('base64url').slice(0, 22);
}

/** Returns the part of an id for a name in a thread. Bodies repeat these names, so they must be well-formed. */
export function segment(name: string | number): string {
  if (isWellFormed(String(name))) return escapeName(name);
  throw new Error(
    `the name ${JSON.stringify(name)} has half of a character (a lone surrogate); cut it elsewhere`,
  );
}

/** Turns any name into a short part of an id, without separators. A long name becomes `+` and its digest. */
function escapeName(name: string | number | null | undefined): string {
  if (name === undefined || name === null)
    throw new Error(`an id, key or namespace label is ${name}; pass a string`);
  const escaped = String(name)
    .split(/(\p{Surrogate})/u)
    .map((text, at) => (at % 2 === 0 ? encodeURIComponent(text) : escapeSurrogate(text.charCodeAt(0))))
    .join('')
    .replace(/[!'()*]/g, (character) => escapeByte(character.charCodeAt(0)));
  return escaped.length > SEGMENT_CHARACTERS ? `+${digest(escaped)}` : escaped;
}

const escapeByte = (byte: number): string => `%${byte.toString(16).toUpperCase()}`;

/** Half of a character gets the three bytes that UTF-8 would give its code. */
const escapeSurrogate = (code: number): string =>
  [0xed, 0x80 | ((code >> 6) & 0x3f), 0x80 | (code & 0x3f)].map(escapeByte).join('');

export interface ItemName {
  readonly namespace: string[];
  readonly key: string;
}

export const namespacePrefix = (labels: readonly string[]): string =>
  ['item', ...labels.map(escapeName), ''].join('/');

/** Returns the labels that begin the ids of all items at or below a namespace. */
export function leadingLabels(labels: readonly string[]): readonly string[] {
  return namespacePrefix(labels).length > LEADING_CHARACTERS ? leadingLabels(labels.slice(0, -1)) : labels;
}

/** Returns the prefix of an item's objects. If it leaves no room for the rest of an id, a digest shortens it. */
export function itemPrefix({ namespace, key }: ItemName, room = 1): string {
  const [path, name] = [namespacePrefix(namespace), `:${escapeName(key)}:`];
  if (path.length + name.length + room <= ID_BYTES) return path + name;
  return `${namespacePrefix(leadingLabels(namespace))}+${digest(path)}+/${name}`;
}

export const partPrefix = (name: ItemName): string => `${itemPrefix(name, PART_SUFFIX_CHARACTERS)}p`;

/** The checkpoints of one graph or subgraph in a thread. */
export interface Scope {
  readonly thread_id: string;
  readonly checkpoint_ns: string;
}

export const threadPrefix = (threadId: string): string => `thread/${segment(threadId)}/`;

export const checkpointPrefix = (scope: Scope): string =>
  `${threadPrefix(scope.thread_id)}c/${segment(scope.checkpoint_ns)}/`;

/** Also the prefix of the checkpoint's writes. `!` sorts before all characters of a segment. */
export const checkpointObjectId = (scope: Scope, checkpointId: string): string =>
  `${checkpointPrefix(scope)}${segment(checkpointId)}!`;

export const valuesPrefix = (scope: Scope): string =>
  `${threadPrefix(scope.thread_id)}v/${segment(scope.checkpoint_ns)}/`;

export const valuePrefix = (scope: Scope, channel: string): string =>
  `${valuesPrefix(scope)}${segment(channel)}/`;

/** Sorts after the checkpoints of the root graph, so a query for the newest one also returns the head. */
export const headId = (threadId: string): string => `${threadPrefix(threadId)}c//~`;

export const renewalId = (threadId: string): string => `${threadPrefix(threadId)}r`;

export const streamPrefix = (threadId: string): string => `${threadPrefix(threadId)}x/`;
