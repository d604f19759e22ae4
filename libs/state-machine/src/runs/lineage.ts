// The id of a child, which is also its thread, is `{own}-{parent}-{root}`. The last two parts are its lineage: the digests
// of its parent's thread and of the thread at the top. Adapters put a thread into the ids of its objects, so an erasure
// finds them after every run has expired. See docs/adr/0250-lineage.md.
import { encodeUtf8 } from '#codec';
import type { Digest } from '../rows/object-row';

const PART_DIGITS = 20;
const KEY_DIGITS = 32;
const PART = `[0-9a-f]{${PART_DIGITS}}`;
const LINEAGE = new RegExp(`^${PART}-${PART}$`);
const CHILD_ID = new RegExp(`^${PART}-(${PART})-(${PART})$`);
/** The id of a child of 0.3 is its key. */
const CHILD_IDS = new RegExp(`${PART}-${PART}-${PART}(?![0-9a-f])|[0-9a-f]{${KEY_DIGITS}}`, 'g');

export const threadDigest = (digest: Digest, thread: string): string =>
  digest(encodeUtf8(thread)).slice(0, PART_DIGITS);

export const childKey = (digest: Digest, parentKey: string, name: string): string =>
  digest(encodeUtf8(`${parentKey}\nchild\n${name}`)).slice(0, KEY_DIGITS);

/** Returns the digests of the parent's thread and of the root thread; none if the thread has no lineage. */
export const ancestorsOf = (thread: string): readonly string[] => CHILD_ID.exec(thread)?.slice(1) ?? [];

/** Returns the lineage for the children of a thread's runs. */
export function lineageBelow(digest: Digest, thread: string): string {
  const parent = threadDigest(digest, thread);
  return `${parent}-${ancestorsOf(thread).at(-1) ?? parent}`;
}

/** `lineage` is the field of the parent, which a client may have written. */
export function idOfChild(key: string, lineage: unknown): string {
  const isValid = typeof lineage === 'string' && LINEAGE.test(lineage);
  return isValid ? `${key.slice(0, PART_DIGITS)}-${lineage}` : key;
}

/** Returns the parts of a text that have the form of a child's id. */
export const childIdsIn = (text: string): readonly string[] => text.match(CHILD_IDS) ?? [];
