import { EntryKind, type LogIndex, NO_MEMBER, type Term } from '#contracts';
import type { Core } from './core';
import type { MessageDraft } from './message';
import { votersOf } from './quorum';
import { becomeCandidate, becomeFollower, becomeLeader, becomePreCandidate } from './roles';
import { type Message, MessageType } from './types';

/**
 * Starts an election if this member can be elected and has applied every committed configuration change. With an older
 * configuration it could win with votes that are no longer valid.
 */
export function campaign(core: Core, transfer: boolean): void {
  if (core.role === 'leader' || !core.isPromotable() || hasUnappliedConfChange(core)) return;
  // A transfer skips the pre-vote, because the leader itself requested the election (section 3.10).
  if (core.config.preVote && !transfer) campaignForPreVotes(core);
  else campaignForVotes(core, transfer);
}

function campaignForPreVotes(core: Core): void {
  becomePreCandidate(core);
  core.tracker.recordVote(core.id, true);
  if (core.tracker.tallyVotes() === 'won') {
    campaignForVotes(core, false);
    return;
  }
  // A pre-vote request makes no promise and changes no state, so it need not wait for the disk.
  for (const message of voteRequests(core, MessageType.requestPreVote, (core.term + 1) as Term, false))
    core.send(message);
}

/**
 * The requests wait until the term, the own vote and the log are durable, and so does counting the own vote. Otherwise
 * a member that loses them in a crash could campaign again in the same term with a shorter log and collect responses
 * that were meant for the longer one.
 */
function campaignForVotes(core: Core, transfer: boolean): void {
  becomeCandidate(core);
  for (const message of voteRequests(core, MessageType.requestVote, core.term, transfer))
    core.sendAfterDurable(message);
}

function voteRequests(core: Core, type: MessageType, term: Term, transfer: boolean): Message[] {
  const last = core.log.last();
  const requests: Message[] = [];
  for (const voter of votersOf(core.tracker.configuration)) {
    if (voter === core.id) continue;
    const request = core.draft(type, voter);
    request.term = term;
    request.index = last.index;
    request.logTerm = last.term;
    request.transfer = transfer;
    requests.push(request);
  }
  return requests;
}

/** Counts the member's own vote once it is durable. Called after each sync of the host's log. */
export function countOwnVote(core: Core): void {
  if (core.role !== 'candidate') return;
  const { durability } = core.log;
  const voteIsDurable = durability.term === core.term && durability.vote === core.id;
  if (!voteIsDurable) return;
  core.tracker.recordVote(core.id, true);
  concludeElection(core);
}

/**
 * Grants or rejects a vote or a pre-vote (sections 3.4, 3.6.1, 9.6). Learners vote too, because their configuration may
 * be outdated. A member without a configuration grants no vote: it may have been in the group before and lost its log,
 * and every log would look up to date to it.
 */
export function handleVoteRequest(core: Core, message: Message): void {
  const isPreVote = message.type === MessageType.requestPreVote;
  const isFree =
    core.vote === message.from ||
    (core.vote === NO_MEMBER && core.leader === NO_MEMBER) ||
    (isPreVote && message.term > core.term);
  const granted =
    core.hasConfiguration() && isFree && core.log.isUpToDate({ index: message.index, term: message.logTerm });
  const response = core.draft(
    isPreVote ? MessageType.requestPreVoteResponse : MessageType.requestVoteResponse,
    message.from,
  );
  // A granted pre-vote has the term of the request; a rejection has the current term of this member.
  response.term = granted ? message.term : core.term;
  if (!granted) reject(core, response);
  core.sendAfterDurable(response);
  if (granted && !isPreVote) {
    core.electionElapsedTicks = 0;
    core.vote = message.from;
  }
}

/** Rejects a pre-vote request of an older term. The response has the newer term, so that its sender catches up. */
export function rejectStalePreVote(core: Core, message: Message): void {
  const response = core.draft(MessageType.requestPreVoteResponse, message.from);
  reject(core, response);
  core.sendAfterDurable(response);
}

/**
 * A rejection includes the commit index, because a candidate with an older configuration may need it. Such a candidate
 * may request the votes of members that were removed since. If their logs are longer than its own, they reject it, but
 * never campaign themselves, and no member could be elected. A committed entry stays committed, so the candidate can
 * safely learn it from any member.
 */
function reject(core: Core, response: MessageDraft): void {
  response.reject = true;
  response.commit = core.log.committed;
  response.logTerm = core.log.term(core.log.committed) ?? (0 as Term);
}

function learnCommit(core: Core, message: Message): void {
  const { log } = core;
  if (message.reject && message.commit > log.committed && log.term(message.commit) === message.logTerm)
    log.commitTo(message.commit);
}

export function handleVoteResponse(core: Core, message: Message): void {
  learnCommit(core, message);
  const awaited =
    core.role === 'preCandidate' ? MessageType.requestPreVoteResponse : MessageType.requestVoteResponse;
  const isRunning = core.role === 'preCandidate' || core.role === 'candidate';
  if (!isRunning || message.type !== awaited) return;
  // A pre-vote that was granted in an earlier campaign has an earlier term.
  if (core.role === 'preCandidate' && !message.reject && message.term !== core.term + 1) return;
  core.tracker.recordVote(message.from, !message.reject);
  concludeElection(core);
}

function concludeElection(core: Core): void {
  const result = core.tracker.tallyVotes();
  if (result === 'won') {
    if (core.role === 'preCandidate') campaignForVotes(core, false);
    else becomeLeader(core);
  } else if (result === 'lost') {
    becomeFollower(core, core.term, NO_MEMBER);
  }
}

/**
 * Whether this member must ignore elections because it heard from a leader within the election timeout (sections 4.2.3,
 * 6.2). Removed or disconnected members can therefore not disturb a working group.
 */
export function ignoresElections(core: Core): boolean {
  const { checkQuorum, electionTimeoutTicks } = core.config;
  return checkQuorum && core.leader !== NO_MEMBER && core.electionElapsedTicks < electionTimeoutTicks;
}

function hasUnappliedConfChange(core: Core): boolean {
  let low = (core.cursor.applied + 1) as LogIndex;
  const high = (core.log.committed + 1) as LogIndex;
  while (low < high) {
    const entries = core.log.entries(low, high, core.config.maxCommittedBytes);
    for (const entry of entries) if (entry.kind === EntryKind.confChange) return true;
    if (entries.length === 0) core.fail(`committed entry ${low} is not in the log`);
    low = (low + entries.length) as LogIndex;
  }
  return false;
}
