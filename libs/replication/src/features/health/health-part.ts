import type { GroupId } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import type { Replica } from '../../group/replica';
import type { Health } from '../../protocol/health';
import { PeerKind } from '../../protocol/peer-kinds';
import { HealthMonitor } from './health-monitor';
import { LeaderRelief } from './leader-relief';

export interface HealthObserver {
  /** A replica has become unhealthy, has another cause, or is healthy again. Not called for `starting`. */
  healthChanged?(group: GroupId, health: Health): void;
}

export interface HealthSettings {
  readonly housekeepingMs: number;
  readonly electionTimeoutMs: number;
  readonly observer: HealthObserver;
}

/** Judges the health of this node's replicas, and moves leadership away from unhealthy ones and from broken links. */
export function healthPart(context: NodeContext, settings: HealthSettings): NodePart {
  const { housekeepingMs, electionTimeoutMs, observer } = settings;
  // The lag is measured in ticks, so a period has at least two of them.
  const monitor = new HealthMonitor(context, Math.max(electionTimeoutMs, 2 * housekeepingMs));
  const relief = new LeaderRelief(context);
  const reported = new WeakMap<Replica, Health>();
  const report = (replica: Replica): void => {
    const { group, health } = replica;
    if (health === 'starting' || health === (reported.get(replica) ?? 'ok')) return;
    reported.set(replica, health);
    observer.healthChanged?.(group, health);
  };
  return {
    requests: { [PeerKind.takeOver]: (_, body) => monitor.links.takeOver(body) },
    tick: () => {
      if (context.isOpened()) monitor.tick(housekeepingMs);
      for (const replica of context.driver.all()) report(replica);
      relief.tick().catch(() => undefined);
    },
    status: () => monitor.status,
    replicaStatus: (replica) => ({ lagMs: monitor.lagMs(replica) }),
  };
}
