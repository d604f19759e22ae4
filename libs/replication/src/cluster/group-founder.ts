import { META_GROUP, StateError, type GroupId, type MemberId } from '#contracts';
import { BOOTSTRAP_TERM } from '../group/bootstrap';
import type { Driver } from '../group/driver';
import type { Clock } from '../ports';
import type { ReplicaHost } from '../group/replica-host';
import type { Jobs } from '../jobs/jobs';
import type { ScheduledJob } from '../jobs/scheduled-job';
import { keyOfGroup } from '../jobs/subjects';
import type { Directory } from './directory';
import type { GroupDocument } from './documents';
import { cannotBegin } from './groups-in-use';
import type { MetaWriter } from './meta-writer';

export interface GroupFounderOptions {
  readonly member: MemberId;
  readonly driver: Driver;
  readonly directory: Directory;
  readonly host: ReplicaHost;
  /** Whether this node may hold a group, whatever the group's document says. */
  readonly mayHold: (group: GroupId) => boolean;
  readonly writer: Pick<MetaWriter, 'writeGroup'>;
  readonly clock: Clock;
  readonly jobs: Jobs;
}

const READ_TIMEOUT_MS = 5_000;

/**
 * Starts groups that have a document but do not exist yet. All initial members of a group start it with the same state,
 * and only while its document is marked as forming, according to a linearizable read. A node that has lost or deleted
 * its replica since then must not start it again: with an empty log it would vote for any candidate. An initial member
 * that comes too late joins as an empty member and gets its state from the leader.
 */
export class GroupFounder {
  private readonly job: ScheduledJob<GroupId>;

  constructor(private readonly options: GroupFounderOptions) {
    const { jobs, driver } = options;
    this.job = jobs.add({
      name: 'group_founding',
      subjects: () => this.forming().map(({ group }) => group),
      keyOf: keyOfGroup,
      isDue: (group) => driver.get(group)?.isReadyLeader ?? this.isFounder(group),
      work: (_, group) => (driver.get(group) === undefined ? this.begin(group) : this.formed(group)),
      // The replica may be half open.
      isFatal: (error) => !(error instanceof StateError),
    });
  }

  /** Starts the due work without waiting for the jobs' next tick. */
  tick(): void {
    const { driver, member } = this.options;
    this.job.tick();
    for (const { group, founders } of this.forming()) {
      const replica = driver.get(group);
      // One member stands for election at once instead of waiting for the election timeout. Only in the first term:
      // later, its log may be too old to win, and it would interrupt the elections of the others.
      if (founders[0] === member && replica?.status().term === BOOTSTRAP_TERM) replica.campaign();
    }
  }

  private forming(): readonly GroupDocument[] {
    const { directory, mayHold } = this.options;
    return [...directory.groups.values()].filter(
      (document) => document.forming && mayHold(document.group) && !cannotBegin(document, directory.nodes),
    );
  }

  private isFounder(group: GroupId): boolean {
    const { directory, member } = this.options;
    return directory.groups.get(group)?.founders.includes(member) === true;
  }

  private async begin(group: GroupId): Promise<void> {
    const { driver, directory, host, clock, member } = this.options;
    const meta = driver.get(META_GROUP);
    if (meta === undefined) return;
    await meta.readLinearizable(() => undefined, clock.monotonicMs() + READ_TIMEOUT_MS);
    const document = directory.groups.get(group);
    if (document?.forming !== true || driver.get(group) !== undefined) return;
    const replica = await host.open(group, document.founders);
    if (document.founders[0] === member) replica.campaign();
  }

  /** The first leader has committed with a majority of the initial members: the missing ones join from now on. */
  private async formed(group: GroupId): Promise<void> {
    const document = this.options.directory.groups.get(group);
    if (document?.forming === true) await this.options.writer.writeGroup({ ...document, forming: false });
  }
}
