import { StateError } from '#contracts';
import { StateDiskFull } from '../ports';
import type { Driver } from './driver';
import type { Replica } from './replica';
import { StateCorruption } from './state-corruption';

export interface ReplicaJobsOptions {
  readonly driver: Pick<Driver, 'all'>;
  readonly onWarning: (what: string, error: Error) => void;
}

/** Runs one kind of background work for the replicas of a node, at most once at a time for each of them. */
export class ReplicaJobs {
  private readonly busy = new Set<Replica>();
  private isStopped = false;

  constructor(
    private readonly options: ReplicaJobsOptions,
    private readonly work: (replica: Replica) => Promise<void>,
  ) {}

  get isRunning(): boolean {
    return !this.isStopped;
  }

  tick(): void {
    for (const replica of this.options.driver.all()) this.start(replica);
  }

  stop(): void {
    this.isStopped = true;
  }

  /** Whether work on a replica may continue. The state of a removed replica is closed. */
  holds(replica: Replica): boolean {
    return !this.isStopped && [...this.options.driver.all()].includes(replica);
  }

  start(replica: Replica): void {
    if (this.busy.has(replica) || !this.holds(replica)) return;
    this.busy.add(replica);
    void this.work(replica)
      .catch((error: unknown) => {
        // A `StateError` means that leadership was lost; the next leader finds the same work. A full disk and corruption
        // are reported elsewhere.
        const isKnown = [StateError, StateDiskFull, StateCorruption].some((kind) => error instanceof kind);
        if (isKnown || !this.holds(replica)) return;
        const cause = error instanceof Error ? error : new Error(String(error));
        this.options.onWarning('maintenance of a replica failed; retrying', cause);
      })
      .finally(() => this.busy.delete(replica));
  }
}
