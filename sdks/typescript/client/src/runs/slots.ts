// The capacity of a worker: the slots of its running handlers, and its room for handlers that wait.

/** A claimed run. */
interface User {
  readonly namespace: string;
  readonly suspect?: true;
}

/**
 * Waking handlers get a slot before new runs. In a pool, that would let one tenant keep all slots, so they alternate with claims.
 */
export class Slots {
  /** The requests for a slot, the oldest one first. */
  private readonly requests = new Map<User, () => void>();
  private readonly holders = new Set<User>();
  /** The requests that are granted between two claims of a pool, and those that remain while a claim needs a slot. */
  private grantsPerClaim = 1;
  private grantsBeforeClaim: number | undefined;
  /** The function that evicts each staying handler, the oldest one first. */
  private readonly staying = new Map<User, () => void>();
  /** With one slot: its last holder, and the handlers after which another one has had it. */
  private lastHolder: User | undefined;
  private readonly displaced = new WeakSet<User>();
  /** The run that may have killed its last workers. A second one could be killed by it. */
  private suspect: User | undefined;

  constructor(
    private readonly concurrency: number,
    private readonly maxStaying: number,
    private readonly onRoom: () => void,
  ) {}

  get free(): number {
    return this.concurrency - this.holders.size;
  }

  get takesSuspect(): boolean {
    return this.suspect === undefined;
  }

  /** The run has made progress, or has left the worker. */
  acquit(user: User): void {
    if (this.suspect === user) this.suspect = undefined;
  }

  isDisplaced(user: User): boolean {
    return this.displaced.has(user);
  }

  /** Keeps one of the next free slots for a pool's claim. */
  reserveForClaim(): void {
    this.grantsBeforeClaim ??= this.grantsPerClaim;
  }

  /** Returns whether the claim may wait for work. It must not if a handler needs its slot. */
  beginClaim(): boolean {
    if (this.requests.size > 0) return false;
    this.grantsBeforeClaim = undefined;
    return true;
  }

  /** After another run of a tenant whose handlers need slots, all of those go first. Its runs could otherwise pile up. */
  endClaim(claimed: readonly User[]): void {
    const waking = new Set(Array.from(this.requests.keys(), ({ namespace }) => namespace));
    this.grantsPerClaim = claimed.some(({ namespace }) => waking.has(namespace)) ? this.requests.size : 1;
    this.grantsBeforeClaim = undefined;
    this.grant();
  }

  /** Like `take`, for a run that has just been claimed. It can have the slot of its claim. */
  admit(user: User): Promise<void> {
    if (user.suspect) this.suspect = user;
    if (this.free > 0) this.hold(user);
    return this.take(user);
  }

  /** Resolves when the user has a slot. It stays pending if the user is released first. */
  take(user: User): Promise<void> {
    if (this.holders.has(user)) return Promise.resolve();
    this.staying.delete(user);
    return new Promise((resolve) => {
      this.requests.set(user, resolve);
      this.grant();
    });
  }

  /** Takes a slot that no other handler or claim waits for. Returns whether there was one. */
  takeSpare(user: User): boolean {
    const isWanted = this.requests.size > 0 || this.grantsBeforeClaim !== undefined;
    if (this.free <= 0 || isWanted || this.isDisplaced(user)) return false;
    void this.take(user);
    return true;
  }

  /** Exchanges a slot for room to stay. The handler that has been idle longest is the least likely to lose work. */
  rest(user: User, evict: () => void): void {
    this.release(user);
    this.staying.set(user, evict);
    for (const [oldest, evictOldest] of this.staying) {
      if (this.staying.size <= this.maxStaying) return;
      this.staying.delete(oldest);
      evictOldest();
    }
  }

  release(user: User): void {
    this.requests.delete(user);
    this.staying.delete(user);
    this.holders.delete(user);
    this.grant();
    if (this.free > 0) this.onRoom();
  }

  private hold(user: User): void {
    this.holders.add(user);
    if (this.concurrency > 1) return;
    if (this.lastHolder && this.lastHolder !== user) this.displaced.add(this.lastHolder);
    this.lastHolder = user;
  }

  private grant(): void {
    for (const [user, resolve] of this.requests) {
      const reserved = this.grantsBeforeClaim === 0 ? 1 : 0;
      if (this.free <= reserved) return;
      if (this.grantsBeforeClaim) this.grantsBeforeClaim--;
      this.requests.delete(user);
      this.hold(user);
      resolve();
    }
  }
}
