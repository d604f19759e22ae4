// The work that an attempt has started. A function with an open call inside doesn't work: it waits for that call.

export class Work {
  /** The running functions around each call or block, the innermost one first. */
  private readonly ancestors = new Map<number, readonly number[]>();
  /** The number of open calls inside each running function. */
  private readonly openCalls = new Map<number, number>();
  private readonly working = new Set<number>();

  get isUnderWay(): boolean {
    return this.working.size > 0;
  }

  some(isWanted: (id: number) => boolean): boolean {
    for (const id of this.working) if (isWanted(id)) return true;
    return false;
  }

  isRunning(id: number | undefined): boolean {
    return id !== undefined && this.openCalls.has(id);
  }

  ancestorsOf(id: number): readonly number[] {
    return this.ancestors.get(id) ?? [];
  }

  add(id: number, parent: number | undefined): void {
    if (parent !== undefined) this.ancestors.set(id, [parent, ...this.ancestorsOf(parent)]);
  }

  start(id: number): void {
    this.openCalls.set(id, 0);
    this.working.add(id);
  }

  finish(id: number): void {
    this.openCalls.delete(id);
    this.working.delete(id);
  }

  /** A call has opened or ended. */
  count(id: number, change: 1 | -1): void {
    for (const ancestor of this.ancestorsOf(id)) {
      const before = this.openCalls.get(ancestor);
      if (before === undefined) continue;
      this.openCalls.set(ancestor, before + change);
      if (before + change === 0) this.working.add(ancestor);
      else this.working.delete(ancestor);
    }
  }
}
