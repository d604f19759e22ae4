import { META_GROUP, StateError, type GroupId, type MemberId } from '#contracts';
import { BOOTSTRAP_TERM } from '../group/bootstrap';
import type { Driver } from '../group/driver';
import type { Clock } from '../ports';
import type { ReplicaHost } from '../group/replica-host';
import type { Directory } from './directory';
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
  readonly onFatal: (error: Error) => void;
}

const READ_TIMEOUT_MS = 5_000;

/**
 * Starts groups that have a document but do not exist yet. All initial members of a group start it with the same state,
 * and only while its document is marked as forming, according to a linearizable read. A node that has lost or deleted
 * its replica since then must not start it again: with an empty log it would vote for any candidate. An initial member
 * that comes too late joins as an empty member and gets its state from the leader.
 */
export class GroupFounder {
  private readonly busy = new Set<GroupId>();

  constructor(private readonly options: GroupFounderOptions) {}

  tick(): void {
    const { directory, driver, member } = this.options;
    for (const document of directory.groups.values()) {
      const { group, forming, founders } = document;
      if (!forming || !this.options.mayHold(group) || cannotBegin(document, directory.nodes)) continue;
      const replica = driver.get(group);
      if (replica?.isReadyLeader === true) this.run(group, () => this.formed(group));
      else if (replica === undefined && founders.includes(member)) this.run(group, () => this.begin(group));
      // One member stands for election at once instead of waiting for the election timeout. Only in the first term:
      // later, its log may be too old to win, and it would interrupt the elections of the others.
      else if (founders[0] === member && replica?.status().term === BOOTSTRAP_TERM) replica.campaign();
    }
  }

  private run(group: GroupId, work: () => Promise<void>): void {
    if (this.busy.has(group)) return;
    this.busy.add(group);
    void work()
      .catch((error: unknown) => {
        // The meta group has no leader now; the next step tries again.
        if (!(error instanceof StateError)) this.options.onFatal(error as Error);
      })
      .finally(() => this.busy.delete(group));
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
