import { type Message, MessageType } from '#raft';
import type { EntryId } from '../protocol/node-status';

/** Whether a log that ends with one entry is less up to date than one that ends with the other (section 3.6.1). */
export function isBehind(one: EntryId, other: EntryId): boolean {
  return one.term < other.term || (one.term === other.term && one.index < other.index);
}

/**
 * Restrains a member whose log was corrupt. It may have lost votes, and entries that it had acknowledged. So it takes no
 * part in its group until all other voters have reported their terms and logs. It then continues in a later term, and
 * votes as if it had the most up-to-date of these logs, until it has applied as much.
 */
export class LostEntriesGuard {
  isMuted = true;

  /** `needed` is the last entry that the member is known to have had. */
  constructor(public needed: EntryId) {}

  admits({ type, index, logTerm: term }: Message): boolean {
    const isElection = type === MessageType.requestVote || type === MessageType.requestPreVote;
    return isElection ? this.mayElect({ index, term }) : !this.isMuted;
  }

  /** Whether a member with this last entry may lead. */
  mayElect(last: EntryId): boolean {
    return !this.isMuted && !isBehind(last, this.needed);
  }
}
