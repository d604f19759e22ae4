import type { MemberId } from '#contracts';
import type { ConfChange, ConfState, Status } from '#raft';
import type { Replica } from '../../group/replica';
import type { GroupDocument } from '../../cluster/documents';

/** A learner this close to the leader's last entry may become a voter, even if the log has only just grown. */
const CAUGHT_UP_ENTRIES = 256;

/** The leader's next step from the current configuration of a group to the wanted one. */
export type MembershipStep =
  | { readonly kind: 'none' }
  | { readonly kind: 'change'; readonly change: ConfChange }
  | { readonly kind: 'transfer'; readonly to: MemberId };

/**
 * Returns one safe step from the current configuration to the wanted one. New members join as learners. Once they have
 * caught up, one joint change promotes them and removes the leaving members. A leader that has to leave hands
 * leadership over first. Every step is derived from the current state, so a crash at any point loses nothing.
 */
export function nextMembershipStep(
  status: Status,
  wanted: Pick<GroupDocument, 'voters' | 'learners'>,
  mayJoin: (member: MemberId) => boolean = () => true,
  keptUpIndex = Infinity,
  mayTakeOver: (member: MemberId) => boolean = () => true,
): MembershipStep {
  const conf = status.confState;
  const wantedIndex = Math.min(status.lastIndex - CAUGHT_UP_ENTRIES, keptUpIndex);
  if (conf.votersOutgoing.length > 0) return { kind: 'none' };
  const missing = [...wanted.voters, ...wanted.learners].find(
    (member) => !isMember(conf, member) && mayJoin(member),
  );
  if (missing !== undefined) return change([{ kind: 'addLearner', member: missing }]);

  const promotable = wanted.voters.filter(
    (member) => conf.learners.includes(member) && caughtUp(status, member, wantedIndex),
  );
  const waiting = wanted.voters.filter(
    (member) => !conf.voters.includes(member) && !promotable.includes(member),
  );
  // No voter leaves while its successor is catching up, so the change never lowers availability.
  const leaving = waiting.length > 0 ? [] : conf.voters.filter((member) => !wanted.voters.includes(member));
  if (leaving.includes(status.id)) {
    const successor = wanted.voters.find(
      (member) =>
        conf.voters.includes(member) && caughtUp(status, member, wantedIndex) && mayTakeOver(member),
    );
    if (successor !== undefined) return { kind: 'transfer', to: successor };
  }
  // Until a successor can take over the leader stays: it never proposes a configuration without itself.
  const outgoing = leaving.filter((member) => member !== status.id);
  const changes: ConfChange['changes'] = [
    ...promotable.map((member) => ({ kind: 'addVoter' as const, member })),
    ...outgoing.map((member) => ({
      kind: wanted.learners.includes(member) ? ('addLearner' as const) : ('remove' as const),
      member,
    })),
  ];
  if (changes.length > 0) return change(changes);

  const surplus = conf.learners.find(
    (member) => !wanted.learners.includes(member) && !wanted.voters.includes(member),
  );
  return surplus === undefined ? { kind: 'none' } : change([{ kind: 'remove', member: surplus }]);
}

/**
 * Takes that step if this replica leads. A change that is rejected, because another one is under way, is retried later.
 */
export function reconcileMembership(
  replica: Replica,
  wanted: Pick<GroupDocument, 'voters' | 'learners'>,
  mayJoin: (member: MemberId) => boolean,
): void {
  if (!replica.isLeader) return;
  const step = nextMembershipStep(replica.status(), wanted, mayJoin, replica.keptUpIndex, (voter) =>
    replica.mayTakeOver(voter),
  );
  if (step.kind === 'change') replica.proposeConfChange(step.change);
  else if (step.kind === 'transfer') replica.transferLeadership(step.to);
}

function change(changes: ConfChange['changes']): MembershipStep {
  return { kind: 'change', change: { changes, transition: 'auto', context: new Uint8Array(0) } };
}

function isMember(conf: ConfState, member: MemberId): boolean {
  return conf.voters.includes(member) || conf.learners.includes(member) || conf.learnersNext.includes(member);
}

function caughtUp(status: Status, member: MemberId, wantedIndex: number): boolean {
  const progress = status.progress.find((one) => one.member === member);
  if (progress === undefined) return false;
  return progress.state === 'replicate' && progress.recentActive && progress.match >= wantedIndex;
}
