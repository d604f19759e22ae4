import { type EntryKind, type LogEntry, type LogIndex, type MemberId } from '#contracts';
import type { Core } from './core';
import { entriesBytes } from './log';
import { sendSnapshot } from './snapshot';
import type { Progress } from './tracker';
import { maybeSendTimeoutNow } from './transfer';
import { type Message, MessageType } from './types';

const NO_ENTRIES: readonly LogEntry[] = [];
const NO_LIMIT = Number.MAX_SAFE_INTEGER;

/** Appends one entry to the leader's own log. The caller has checked the limit for uncommitted bytes. */
export function appendOwn(core: Core, kind: EntryKind, data: Uint8Array): LogIndex {
  const index = (core.log.lastIndex + 1) as LogIndex;
  if (index >= NO_LIMIT) core.fail(`log index ${index} is out of range`);
  core.log.appendOwn({ term: core.term, index, kind, data });
  core.appendsPending = true;
  return index;
}

/**
 * Advances the commit index to the highest entry that is durable on a quorum, if that entry is of the leader's own
 * term. An older entry may still be overwritten even when a majority has it (Raft dissertation, section 3.6.2, figure
 * 3.7).
 */
export function maybeCommit(core: Core): boolean {
  const index = core.tracker.committedIndex();
  if (index <= core.log.committed || index === Infinity) return false;
  const committed = index as LogIndex;
  if (core.log.term(committed) !== core.term) return false;
  core.log.commitTo(committed);
  core.uncommitted.committedTo(committed);
  // Followers receive the new commit index with the next appends.
  core.appendsPending = true;
  return true;
}

/** Counts the leader's own log towards a commit, up to its durable index. */
export function acknowledgeOwn(core: Core): void {
  const progress = core.tracker.progress.get(core.id);
  if (progress === undefined) return;
  if (progress.maybeUpdate(core.log.durability.index)) maybeCommit(core);
}

/** Sends each follower its missing entries, as far as flow control allows. Called once per `ready()`. */
export function flushAppends(core: Core): void {
  core.appendsPending = false;
  if (core.role !== 'leader') return;
  for (const [member, progress] of core.tracker.progress) {
    if (member === core.id) continue;
    sendPending(core, member, progress);
    if (progress.canAdvanceCommit(core.log.committed)) sendAppend(core, member, progress, true);
  }
}

function sendPending(core: Core, member: MemberId, progress: Progress): void {
  while (sendAppend(core, member, progress, false));
}

/**
 * Sends one append to a follower: entries from `next` on, limited in bytes. Without entries, it sends an append only if
 * `evenEmpty` is set (to probe, or to update the commit index). Returns whether a message was sent.
 */
function sendAppend(core: Core, to: MemberId, progress: Progress, evenEmpty: boolean): boolean {
  if (progress.isPaused()) return false;
  const { log } = core;
  const hasEntries = progress.next <= log.lastIndex && progress.mayCarryEntries();
  if (!hasEntries && !evenEmpty) return false;
  const previous = (progress.next - 1) as LogIndex;
  const previousTerm = log.term(previous);
  if (previousTerm === undefined || progress.next < log.firstIndex) return sendSnapshot(core, to, progress);
  const entries = hasEntries ? nextEntries(core, to, progress) : NO_ENTRIES;
  if (entries.length === 0 && !evenEmpty) return false;
  const append = core.draft(MessageType.append, to);
  append.index = previous;
  append.logTerm = previousTerm;
  append.commit = log.committed;
  append.entries = entries;
  core.send(append);
  progress.sentAppend(entries.length, entriesBytes(entries), log.committed);
  return true;
}

/** Returns the entries of the next append, or none if they must wait for their connection. */
function nextEntries({ log, config }: Core, to: MemberId, progress: Progress): readonly LogEntry[] {
  const hasRoom = (): boolean => !progress.hasBacklog || config.hasBacklogRoom?.(to) !== false;
  if (!hasRoom()) return NO_ENTRIES;
  const entries = log.entries(progress.next, (log.lastIndex + 1) as LogIndex, config.maxMessageBytes);
  const hasLane = progress.chooseLane(entriesBytes(entries), config.maxDirectBytes ?? Infinity);
  return hasLane && hasRoom() ? entries : NO_ENTRIES;
}

/** Handles an append on a follower (section 3.5). */
export function handleAppend(core: Core, message: Message): void {
  const { log } = core;
  const response = core.draft(MessageType.appendResponse, message.from);
  if (message.index < log.committed) {
    response.index = log.committed;
    respondToAppend(core, response);
    return;
  }
  // Entries after a snapshot that is being installed could only be written and acknowledged after it. The leader sends
  // them again after the next heartbeat response.
  if (log.unstable.snapshot !== undefined) return;
  const previous = { index: message.index, term: message.logTerm };
  const lastNewIndex = log.maybeAppend(previous, message.entries, message.commit);
  if (lastNewIndex !== undefined) {
    response.index = lastNewIndex;
    respondToAppend(core, response);
    return;
  }
  const hint = log.findConflictByTerm(Math.min(message.index, log.lastIndex) as LogIndex, message.logTerm);
  response.index = message.index;
  response.reject = true;
  response.rejectHint = hint.index;
  response.logTerm = hint.term;
  respondToAppend(core, response);
}

/** Sends an acknowledgement after the next sync. A later one replaces an earlier one to the same leader. */
function respondToAppend(core: Core, response: Message): void {
  const waiting = core.messagesAfterDurable;
  const newest = waiting[waiting.length - 1];
  const covers =
    newest !== undefined &&
    newest.type === MessageType.appendResponse &&
    newest.to === response.to &&
    newest.term === response.term &&
    !newest.reject &&
    !response.reject &&
    newest.index <= response.index;
  if (covers) waiting[waiting.length - 1] = response;
  else core.sendAfterDurable(response);
}

/** Handles the response to an append or a snapshot on the leader. */
export function handleAppendResponse(core: Core, message: Message): void {
  const progress = core.tracker.progress.get(message.from);
  if (progress === undefined) return;
  progress.recentActive = true;
  if (message.reject) {
    handleRejection(core, message, progress);
    return;
  }
  if (message.index > core.log.lastIndex)
    core.fail(
      `member ${message.from} acknowledges entry ${message.index}, but the log ends at ${core.log.lastIndex}`,
    );
  const advanced = progress.maybeUpdate(message.index);
  const isProbeResponse = progress.state === 'probe' && progress.match === message.index;
  if (!advanced && !isProbeResponse) return;
  if (progress.state === 'probe') {
    progress.becomeReplicate();
  } else if (progress.state === 'snapshot') {
    // After any snapshot, replication continues from the log if the log still has the following entries.
    if (progress.match + 1 >= core.log.firstIndex) progress.becomeReplicate();
  } else {
    progress.freeTo(message.index);
  }
  maybeCommit(core);
  if (progress.next <= core.log.lastIndex || progress.canAdvanceCommit(core.log.committed))
    core.appendsPending = true;
  maybeSendTimeoutNow(core, message.from);
}

/**
 * Handles a rejection: the logs differ at `message.index`. The follower's hint, based on the terms in its log, limits
 * where they may agree, and the leader narrows it down by the terms in its own log. At most one probe per term is
 * needed.
 */
function handleRejection(core: Core, message: Message, progress: Progress): void {
  let probe = message.rejectHint;
  if (message.logTerm > 0) probe = core.log.findConflictByTerm(probe, message.logTerm).index;
  if (!progress.maybeDecreaseTo(message.index, probe)) return;
  if (progress.state === 'replicate') progress.becomeProbe();
  sendAppend(core, message.from, progress, true);
}

/** Prevents followers from campaigning, sends the commit index, and confirms reads of `round` (0 for none). */
export function broadcastHeartbeat(core: Core, round: number): void {
  for (const [member, progress] of core.tracker.progress) {
    if (member === core.id) continue;
    const heartbeat = core.draft(MessageType.heartbeat, member);
    // A follower's log may differ beyond its match index, so it must not commit entries there.
    heartbeat.commit = Math.min(progress.match, core.log.committed) as LogIndex;
    heartbeat.context = round;
    core.send(heartbeat);
    progress.sentHeartbeat(heartbeat.commit);
  }
}

export function handleHeartbeat(core: Core, message: Message): void {
  core.log.commitTo(message.commit);
  const response = core.draft(MessageType.heartbeatResponse, message.from);
  response.context = message.context;
  core.send(response);
}

/** A heartbeat response resumes a stalled follower, for example after a lost probe or a window of lost appends. */
export function handleHeartbeatResponse(core: Core, message: Message): void {
  const progress = core.tracker.progress.get(message.from);
  if (progress === undefined) return;
  progress.recentActive = true;
  progress.resume();
  if (message.context > progress.acknowledgedRound) progress.acknowledgedRound = message.context;
  if (progress.match < core.log.lastIndex || progress.state === 'probe')
    sendAppend(core, message.from, progress, true);
}

/** After a failed delivery, pipelined appends to the member are probably lost, so the leader probes again. */
export function reportUnreachable(core: Core, member: MemberId): void {
  const progress = core.tracker.progress.get(member);
  if (core.role === 'leader' && progress?.state === 'replicate') progress.becomeProbe();
}

/** Sends the current term to a leader of an older term, so that it steps down. */
export function notifyStaleLeader(core: Core, leader: MemberId): void {
  const response = core.draft(MessageType.appendResponse, leader);
  core.sendAfterDurable(response);
}
