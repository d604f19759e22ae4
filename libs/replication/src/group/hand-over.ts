import { type MemberId, NO_MEMBER } from '#contracts';
import type { Replica } from './replica';

/**
 * Transfers leadership to the allowed voter whose log is longest. Does nothing if none was active recently, or during
 * another transfer, which ends after an election timeout if its target doesn't take over.
 */
export function handLeadershipOver(
  replica: Replica,
  allowed: (voter: MemberId) => boolean = () => true,
): void {
  const { id, transferee, progress, confState } = replica.status();
  if (!replica.isLeader || transferee !== NO_MEMBER) return;
  const candidates = progress.filter(
    ({ member, recentActive }) =>
      member !== id &&
      recentActive &&
      confState.voters.includes(member) &&
      replica.mayTakeOver(member) &&
      allowed(member),
  );
  const successor = candidates.sort((left, right) => right.match - left.match)[0];
  if (successor !== undefined) replica.transferLeadership(successor.member);
}
