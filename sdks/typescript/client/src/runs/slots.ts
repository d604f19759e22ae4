// The capacity of a worker: the slots of its running handlers, and its room for handlers that wait.

export class Slots {
  /** The requests for a slot, the oldest one first. */
  private readonly requests = new Map<object, () => void>();
  private readonly holders = new Set<object>();
  /** The function that evicts each staying handler, the oldest one first. */
  private readonly staying = new Map<object, () => void>();

  constructor(
    private readonly concurrency: number,
    private readonly maxStaying: number,
    private readonly onRoom: () => void,
  ) {}

  /** Staying handlers have priority over new runs, so no slot is free while one of them needs it. */
  get free(): number {
    return this.concurrency - this.holders.size;
  }

  /** Resolves when the user has a slot. It stays pending if the user is released first. */
  take(user: object): Promise<void> {
    if (this.holders.has(user)) return Promise.resolve();
    this.staying.delete(user);
    return new Promise((resolve) => {
      this.requests.set(user, resolve);
      this.grant();
    });
  }

  /** Exchanges a slot for room to stay. The handler that has been idle longest is the least likely to lose work. */
  rest(user: object, evict: () => void): void {
    this.release(user);
    this.staying.set(user, evict);
    for (const [oldest, evictOldest] of this.staying) {
      if (this.staying.size <= this.maxStaying) return;
      this.staying.delete(oldest);
      evictOldest();
    }
  }

  release(user: object): void {
    this.requests.delete(user);
    this.staying.delete(user);
    this.holders.delete(user);
    this.grant();
    if (this.free > 0) this.onRoom();
  }

  private grant(): void {
    for (const [user, resolve] of this.requests) {
      if (this.free === 0) return;
      this.requests.delete(user);
      this.holders.add(user);
      resolve();
    }
  }
}
