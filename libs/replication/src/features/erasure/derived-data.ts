import type { Jobs } from '../../jobs/jobs';
import type { ScheduledJob } from '../../jobs/scheduled-job';

/** Files that the node's host derives from namespaces, such as search indexes. Erasures and region pins wait for it. */
export interface DerivedData {
  /**
   * Removes from the files all that these namespaces no longer contain, and all of any namespace without a replica on this
   * node. A name can be a pattern. Resolves with `false` if the node must call it again.
   */
  purge(namespaces: readonly string[]): Promise<boolean>;
}

/** Removes the derived files of replicas that have left this node, and retries until that succeeds. */
export class DerivedLeftovers {
  /** The number of replicas that have left, and the number of those whose files are gone. */
  private left = 0;
  private purged = 0;
  private readonly job: ScheduledJob;

  constructor(derived: DerivedData | undefined, jobs: Jobs) {
    this.job = jobs.add({
      name: 'search_file_deletion',
      isDue: () => this.mayExist,
      work: async (pass) => {
        const { left } = this;
        if ((await derived?.purge([])) === false) pass.waitFor('the search indexes are not ready');
        else this.purged = left;
      },
    });
  }

  get mayExist(): boolean {
    return this.purged < this.left;
  }

  purge(): Promise<void> {
    this.left += 1;
    this.job.wake();
    return this.job.settled();
  }
}
