import { type LogIndex, NO_MEMBER } from '#contracts';
import type { Core } from './core';
import { type PendingRead, MAX_READ_ROUNDS } from './read-queue';
import { broadcastHeartbeat } from './replication';
import { type Message, MessageType } from './types';

/** The `index` of a forwarded read that may be served from the host's lease. Older leaders ignore it. */
const ACCEPTS_LEASE = 1 as LogIndex;

/**
 * Linearizable reads without a log entry (Raft dissertation, section 6.4). The leader records its commit index and
 * confirms with a round of heartbeats that it still leads. The read can be served once the state has applied that
 * index. All reads before the next `ready()` share one round.
 */
export function readIndex(core: Core, context: number, acceptsLease: boolean): void {
  if (core.role === 'leader') {
    admit(core, { from: core.id, context }, acceptsLease);
  } else if (core.leader === NO_MEMBER) {
    core.failReads([context]);
  } else {
    core.reads.forward(context);
    const request = core.draft(MessageType.readIndex, core.leader);
    request.context = context;
    if (acceptsLease) request.index = ACCEPTS_LEASE;
    core.send(request);
  }
}

/** Handles a forwarded read. A member that does not lead rejects it at once, so that the sender need not time out. */
export function handleReadIndex(core: Core, message: Message): void {
  if (core.role === 'leader') {
    admit(core, { from: message.from, context: message.context }, message.index === ACCEPTS_LEASE);
    return;
  }
  const rejection = core.draft(MessageType.readIndexResponse, message.from);
  rejection.context = message.context;
  rejection.reject = true;
  core.send(rejection);
}

function admit(core: Core, read: PendingRead, acceptsLease: boolean): void {
  const isLeased =
    acceptsLease &&
    !core.reads.leaseForfeited &&
    core.hasCommittedInTerm() &&
    core.config.hostHoldsLease?.() === true;
  if (isLeased) respond(core, [read], core.log.committed);
  else core.reads.waiting.push(read);
}

export function handleReadIndexResponse(core: Core, message: Message): void {
  if (!core.reads.takeForwarded(message.context)) return;
  core.readStates.push({
    context: message.context,
    index: message.reject ? (0 as LogIndex) : message.index,
    failed: message.reject,
  });
}

/**
 * Whether `flushReads` has work to do. A new leader's commit index may be behind the one its predecessor used for
 * reads, until an entry of its own term is committed. All reads wait for that, including those of a single voter.
 */
export function canFlushReads(core: Core): boolean {
  return (
    core.role === 'leader' &&
    core.reads.waiting.length > 0 &&
    core.reads.rounds.length < MAX_READ_ROUNDS &&
    core.hasCommittedInTerm()
  );
}

/** Starts one round for all waiting reads. Called once per `ready()`. */
export function flushReads(core: Core): void {
  if (!canFlushReads(core)) return;
  const reads = core.reads.waiting;
  core.reads.waiting = [];
  const index = core.log.committed;
  const round = beginRound(core);
  core.reads.rounds.push({ round, index, reads });
  if (!confirmReads(core)) broadcastHeartbeat(core, round);
}

/** Starts a round that the leader itself has already confirmed. */
function beginRound(core: Core): number {
  const round = core.reads.startRound();
  const own = core.tracker.progress.get(core.id);
  if (own !== undefined) own.acknowledgedRound = round;
  return round;
}

/** Responds to the reads of all rounds that a quorum has confirmed. Returns true when the newest round is confirmed. */
export function confirmReads(core: Core): boolean {
  const confirmed = core.tracker.confirmedRound();
  if (confirmed === 0) return false;
  for (const round of core.reads.confirmedTo(confirmed)) respond(core, round.reads, round.index);
  return confirmed >= core.reads.newestRound;
}

function respond(core: Core, reads: readonly PendingRead[], index: LogIndex): void {
  for (const read of reads) {
    if (read.from === core.id) {
      core.readStates.push({ context: read.context, index, failed: false });
      continue;
    }
    const response = core.draft(MessageType.readIndexResponse, read.from);
    response.context = read.context;
    response.index = index;
    core.send(response);
  }
}

/** Returns the round for a periodic heartbeat: it repeats a lost round. */
export function heartbeatRound(core: Core): number {
  return core.reads.rounds.length > 0 ? core.reads.newestRound : 0;
}
