import { NO_MEMBER } from '#contracts';
import type { NodeContext } from '../cluster/node-context';
import type { NodePart, ReadinessCheck } from '../cluster/node-part';
import type { Replica } from '../group/replica';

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
    return { name: 'wal', ok: !hasPeers, detail: 'the disk does not respond' };
  }
  const detail = log.space() === 'ok' ? 'open' : 'disk nearly full: writes are refused';
  return { name: 'wal', ok: true, detail };
}

/** A replica this close to the commit index counts as caught up. */
const CAUGHT_UP_ENTRIES = 10_000;

/**
 * A group without a leader doesn't make a node unready that serves other groups. After a start, the node first waits
 * for that leader: its replica may have missed entries, and the next node must not be restarted until it has them.
 */
function groupReadiness(replica: Replica, isServing: boolean): ReadinessCheck {
  const name = `group_${replica.group}`;
  const { commit, applied } = replica.status();
  const behind = commit - applied;
  if (replica.applier.isDiskFull) return { name, ok: false, detail: 'disk full: no entries are applied' };
  if (replica.leader === NO_MEMBER) {
    const ok = isServing && (replica.hasCaughtUp || replica.isLeaderless);
    return { name, ok, detail: 'no leader known' };
  }
  if (!replica.hasCaughtUp) return { name, ok: false, detail: 'catching up since the start' };
  const detail = behind === 0 ? 'caught up' : `${behind} entries behind`;
  return { name, ok: behind < CAUGHT_UP_ENTRIES, detail };
}
