/** Phase of the server: starting, serving, leaving or draining. */
export class Lifecycle {
  /** The current step of the start, shown by `/ready`. */
  startingOn = 'opening the data folder';
  /** The port that the API listens on; set before the engine starts. */
  httpPort = 0;
  /** The port of this shard alone, if the node has several. */
  directPort: number | undefined;
  isDraining = false;
  /** The server will stop soon but still serves requests; load balancers stop sending new ones. */
  isLeaving = false;
  /** The cluster is removing this node; clients should connect to another one. */
  isBeingRemoved = false;
  readonly removalChanged = (isBeingRemoved: boolean): void => void (this.isBeingRemoved = isBeingRemoved);
  /** Resolves {@link whenRemoved}. */
  removed: () => void = () => undefined;
  /** The cluster has removed this node, and its process must keep running. */
  readonly whenRemoved = new Promise<void>((resolve) => (this.removed = resolve));
  private hasStarted = false;
  private readonly waiting = new Set<() => void>();

  /** The servers listen, but the engine is not running yet. */
  get isStarting(): boolean {
    return !this.hasStarted;
  }

  /** Marks the server as serving and resumes all waiting requests. */
  started(): void {
    this.hasStarted = true;
    for (const resume of this.waiting) resume();
  }

  /** Resolves when the server is serving, or after `ms` milliseconds. */
  whenStarted(ms: number): Promise<void> {
    if (this.hasStarted) return Promise.resolve();
    return new Promise((resolve) => {
      const resume = (): void => {
        clearTimeout(timer);
        this.waiting.delete(resume);
        resolve();
      };
      const timer = setTimeout(resume, ms).unref();
      this.waiting.add(resume);
    });
  }
}
