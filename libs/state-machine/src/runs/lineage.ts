// The id of a child, which is also its thread, has 32 hex digits. The second half is its lineage: the digest of the thread at
// the top. Adapters put a thread into the ids of its objects, so an erasure finds them after every run has expired. See
// docs/adr/0250-lineage.md.
import { encodeUtf8 } from '#codec';
import type { Digest } from '../rows/object-row';
import type { StoredRun } from './stored-run';

const ID_DIGITS = 32;
const HALF_DIGITS = ID_DIGITS / 2;
const LINEAGE = new RegExp(`^[0-9a-f]{${HALF_DIGITS}}$`);
const LONG_HEX = new RegExp(`[0-9a-f]{${ID_DIGITS},}`, 'g');

/** The prefix keeps it apart from the digests that applications put into their own ids. */
export const threadDigest = (digest: Digest, thread: string): string =>
  digest(encodeUtf8(`lineage\n${thread}`)).slice(0, HALF_DIGITS);

/** `round` counts the retries that have started the child over. */
export function childKey(digest: Digest, parentKey: string, name: string, round = 0): string {
  const suffix = round === 0 ? '' : `\n${round}`;
  return digest(encodeUtf8(`${parentKey}\nchild\n${name}${suffix}`)).slice(0, ID_DIGITS);
}

/** The result matches no thread if the id is not that of a child with a lineage. */
export const lineageIn = (childId: string): string => childId.slice(HALF_DIGITS);

/** Returns the lineage for the children of a run. A child of 0.3 has its key as its id, and so has none to pass on. */
export function lineageBelow(digest: Digest, run: StoredRun): string {
  const hasLineage = run.name('parent') !== undefined && run.thread !== run.key;
  return hasLineage ? lineageIn(run.thread) : threadDigest(digest, run.thread);
}

/** `lineage` is the field of the parent, which a client may have written. */
export function idOfChild(key: string, lineage: unknown): string {
  const isValid = typeof lineage === 'string' && LINEAGE.test(lineage);
  return isValid ? key.slice(0, HALF_DIGITS) + lineage : key;
}

/** Returns the parts of a text that may be a child's id. Other hex digits may touch one of its ends, as in `sub{id}`. */
export function childIdsIn(text: string): readonly string[] {
  return (text.match(LONG_HEX) ?? []).flatMap((hex) =>
    hex.length === ID_DIGITS ? hex : [hex.slice(0, ID_DIGITS), hex.slice(-ID_DIGITS)],
  );
}
