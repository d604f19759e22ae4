// The usual subjects of jobs. A job spreads one of these into its declaration.
import type { GroupId } from '#contracts';
import type { Driver } from '../group/driver';
import type { Replica } from '../group/replica';
import type { Job } from './job';

type Replicas = Pick<Job<Replica>, 'subjects' | 'keyOf' | 'holds'>;

export const keyOfGroup = (group: GroupId): string => `group ${group}`;

/** All replicas of this node. A pass is cancelled once its replica is closed. */
export function heldReplicas(driver: Pick<Driver, 'all' | 'get'>): Replicas {
  return {
    subjects: () => driver.all(),
    keyOf: ({ group }) => keyOfGroup(group),
    holds: (replica) => driver.get(replica.group) === replica,
  };
}

/** The replicas that lead their group, and have applied all earlier entries. A pass ends with that leadership. */
export function ledReplicas(driver: Pick<Driver, 'all' | 'get'>): Replicas {
  return {
    ...heldReplicas(driver),
    holds: (replica) => driver.get(replica.group) === replica && replica.isReadyLeader,
  };
}
