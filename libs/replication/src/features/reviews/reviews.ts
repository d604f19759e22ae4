import { META_NAMESPACES } from '../../cluster/documents';
import type { NodeContext } from '../../cluster/node-context';
import type { DirectoryChange, NodePart } from '../../cluster/node-part';
import type { Replica } from '../../group/replica';
import { pauseAfter } from '../../jobs/pace';
import type { Pass } from '../../jobs/pass';
import type { ScheduledJob } from '../../jobs/scheduled-job';
import { ledReplicas } from '../../jobs/subjects';
import { GroupReview, type NewReviewer, type Reviewer } from './group-review';

/** The sweeps of all groups together take this share of the node's time. */
const SWEEP_TIME_SHARE = 0.1;
/** Changes wait at most this long for a sweep that rests. */
const LONGEST_REST_MS = 250;

/** Finds the work of features in the groups that this node leads, so that no feature reads all namespaces periodically. */
export class Reviews implements NodePart {
  private readonly kinds: NewReviewer[] = [];
  private readonly groups = new Map<Replica, GroupReview>();
  private readonly job: ScheduledJob<Replica>;

  constructor(private readonly context: Pick<NodeContext, 'clock' | 'directory' | 'driver' | 'jobs'>) {
    this.job = context.jobs.add({
      name: 'review',
      ...ledReplicas(context.driver),
      work: (pass, replica) =>
        this.reviewDue(pass, replica).catch((error: unknown) => {
          // The failed step may have skipped namespaces.
          this.end(replica);
          throw error;
        }),
    });
  }

  /** Call it before the first tick. The result returns the reviewer of a replica, while that leads its group. */
  register<Kind extends Reviewer>(create: NewReviewer<Kind>): (replica: Replica) => Kind | undefined {
    this.kinds.push(create);
    return (replica) => {
      const group = this.groups.get(replica);
      return group?.isCurrent === true ? (group.reviewers.get(create) as Kind) : undefined;
    };
  }

  /** Reviews the first page of each group at once, and the rest in the background. */
  tick(): void {
    for (const [replica, group] of this.groups)
      if (!group.isCurrent || this.context.driver.get(replica.group) !== replica) this.end(replica);
    this.job.tick();
  }

  directoryChanged(change: DirectoryChange): void {
    for (const name of configuredNames(change)) for (const group of this.groups.values()) group.add(name);
  }

  private async reviewDue(pass: Pass, replica: Replica): Promise<void> {
    const { clock, directory } = this.context;
    const group = this.groups.get(replica) ?? new GroupReview(replica, directory, this.kinds);
    this.groups.set(replica, group);
    let restUntilMs = -Infinity;
    while (group.isCurrent) {
      group.reviewChanges();
      if (group.isSweeping && clock.monotonicMs() >= restUntilMs) restUntilMs = this.sweepPage(group);
      if (!group.hasChanges && !group.isSweeping) return;
      await (group.hasChanges ? pass.nextTurn() : pass.sleep(Math.max(1, restUntilMs - clock.monotonicMs())));
    }
  }

  /** Returns the time of the next page. */
  private sweepPage(group: GroupReview): number {
    const { clock } = this.context;
    const startMs = clock.monotonicMs();
    group.continueSweep();
    const tookMs = clock.monotonicMs() - startMs;
    const sweeping = [...this.groups.values()].filter(({ isSweeping }) => isSweeping).length;
    return startMs + pauseAfter(tookMs, { factor: sweeping / SWEEP_TIME_SHARE, longestMs: LONGEST_REST_MS });
  }

  private end(replica: Replica): void {
    this.groups.get(replica)?.end();
    this.groups.delete(replica);
  }
}

/** Returns the names and patterns whose documents have changed. */
export function configuredNames({ changes }: DirectoryChange): readonly string[] {
  if (changes === undefined) return ['*'];
  return changes.flatMap(({ ns, events }) =>
    ns === META_NAMESPACES.namespaces ? events.map(({ id }) => id) : [],
  );
}
