import { NO_MEMBER } from '#contracts';
import type { NodeContext } from '../cluster/node-context';
import type { NodePart, ReadinessCheck } from '../cluster/node-part';
import type { Replica } from '../group/replica';
import { describeHealth, type Health, HEALTH_CAUSES } from '../protocol/health';

/** Returns the checks of a node's storage, of its parts and of its groups. */
export function readinessOf(context: NodeContext, parts: readonly NodePart[]): readonly ReadinessCheck[] {
  const replicas = [...context.driver.all()];
  const isServing = replicas.some(({ leader }) => leader !== NO_MEMBER);
  const ofParts = parts.flatMap((part) => part.readiness?.() ?? []);
  const ofGroups = replicas.map((replica) => groupReadiness(replica, isServing));
  return [
    { name: 'storage', ok: true, detail: 'open' },
    logReadiness(context),
    ...ofParts,
    ...(context.router.isDraining ? [{ name: 'node', ok: false, detail: 'draining' }] : []),
    // The check of a damaged group comes from a part.
    ...ofGroups.filter(({ name }) => !ofParts.some((check) => check.name === name)),
  ];
}

function logReadiness({ log, driver }: NodeContext): ReadinessCheck {
  if (driver.isDiskHung) {
    // A single node that only serves reads is better than no node at all.
    const hasPeers = [...driver.all()].some(({ configuration }) => configuration.voters.length > 1);
    return { name: 'wal', ok: !hasPeers, detail: HEALTH_CAUSES.disk_hung };
  }
  const detail = log.space() === 'ok' ? 'open' : HEALTH_CAUSES.disk_nearly_full;
  return { name: 'wal', ok: true, detail };
}

/** These causes also count while the group has no leader. A hung disk and a stalled replica have checks of their own. */
const UNREADY: readonly Health[] = ['disk_full', 'disk_slow', 'cut_off'];

/**
 * A group without a leader doesn't make a node unready that serves other groups. After a start, the node first waits
 * for that leader: its replica may have missed entries, and the next node must not be restarted until it has them.
 */
function groupReadiness(replica: Replica, isServing: boolean): ReadinessCheck {
  const name = `group_${replica.group}`;
  const { commit, applied } = replica.status();
  const behind = commit - applied;
  if (UNREADY.includes(replica.health)) return { name, ok: false, detail: describeHealth(replica.health) };
  if (replica.leader === NO_MEMBER) {
    const ok = isServing && (replica.hasCaughtUp || replica.isLeaderless);
    return { name, ok, detail: HEALTH_CAUSES.no_leader };
  }
  if (!replica.judgement.isCurrent) return { name, ok: false, detail: describeHealth(replica.health) };
  if (!replica.hasCaughtUp) return { name, ok: false, detail: HEALTH_CAUSES.starting };
  return { name, ok: true, detail: behind === 0 ? 'caught up' : `${behind} entries behind` };
}
