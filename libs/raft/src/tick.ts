import { NO_MEMBER } from '#contracts';
import type { Core } from './core';
import { campaign } from './election';
import { maybeAutoLeave } from './membership';
import { heartbeatRound } from './read-index';
import { FORWARDED_READ_TIMEOUTS } from './read-queue';
import { broadcastHeartbeat } from './replication';
import { becomeFollower } from './roles';
import { abortTransfer } from './transfer';

/** Advances the time by one tick; the host defines its length. */
export function tick(core: Core, canPersist: boolean): void {
  core.tick += 1;
  core.canPersist = canPersist;
  // Its heartbeats would prevent the other members from electing a leader that can commit.
  if (!canPersist && core.role !== 'follower') becomeFollower(core, core.term, NO_MEMBER);
  core.electionElapsedTicks += 1;
  if (core.role === 'leader') tickLeader(core);
  else tickOther(core);
}

function tickOther(core: Core): void {
  if (core.tick % (FORWARDED_READ_TIMEOUTS * core.config.electionTimeoutTicks) === 0)
    core.failReads(core.reads.expireForwarded());
  if (core.electionElapsedTicks < core.randomizedElectionTicks) return;
  if (!core.isPromotable()) return clearLeader(core);
  core.electionElapsedTicks = 0;
  campaign(core, false);
}

/**
 * Clears the leader of a member that cannot campaign, such as a learner or a member that was removed while it was
 * offline. Otherwise it would keep naming a leader that no longer responds, and its callers would wait indefinitely.
 */
function clearLeader(core: Core): void {
  if (core.leader === NO_MEMBER) return;
  core.failReads(core.reads.reset(core.id));
  core.leader = NO_MEMBER;
}

function tickLeader(core: Core): void {
  core.heartbeatElapsedTicks += 1;
  if (core.electionElapsedTicks >= core.config.electionTimeoutTicks) {
    core.electionElapsedTicks = 0;
    checkQuorum(core);
    abortTransfer(core);
  }
  if (core.role !== 'leader' || core.heartbeatElapsedTicks < core.config.heartbeatTicks) return;
  core.heartbeatElapsedTicks = 0;
  maybeAutoLeave(core);
  broadcastHeartbeat(core, heartbeatRound(core));
}

/** A leader steps down if it has not heard from a quorum for an election timeout (dissertation, 6.2). */
function checkQuorum(core: Core): void {
  if (!core.config.checkQuorum) return;
  const active = core.tracker.quorumActive();
  core.tracker.clearActive(core.id);
  if (!active) becomeFollower(core, core.term, NO_MEMBER);
}
