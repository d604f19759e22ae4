const MAX_NAMESPACES = 10_000;

/**
 * The newest commit position that a session has seen in each namespace. A replica serves a read of the session only
 * after it has applied that position, so the session reads its own writes and never goes back in time.
 */
export class SessionPositions {
  /** The least recently used namespace is first. */
  private readonly positions = new Map<string, number>();
  private hasDropped = false;

  get(ns: string): number | undefined {
    return this.positions.get(ns);
  }

  /** Whether the session may have had a position that it no longer has. Only a linearizable read is then safe. */
  mayHaveDropped(ns: string): boolean {
    return this.hasDropped && !this.positions.has(ns);
  }

  /** Records a position unless a newer one is known. */
  saw(ns: string, position: number): void {
    const { positions } = this;
    const known = positions.get(ns) ?? 0;
    const newest = position > known ? position : known;
    if (newest === 0) return;
    positions.delete(ns);
    positions.set(ns, newest);
    if (positions.size <= MAX_NAMESPACES) return;
    const [oldest = ns] = positions.keys();
    positions.delete(oldest);
    this.hasDropped = true;
  }
}
