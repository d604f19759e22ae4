interface Entry {
  readonly name: string;
  readonly deadline: number;
}

/** A deadline for each name, in a binary heap. Finding the reached ones takes no time for the others. */
export class Deadlines {
  private readonly heap: Entry[] = [];
  private readonly positions = new Map<string, number>();

  set(name: string, deadline: number): void {
    this.settle({ name, deadline }, this.positions.get(name) ?? this.heap.length);
  }

  delete(name: string): void {
    const at = this.positions.get(name);
    if (at === undefined) return;
    this.positions.delete(name);
    const last = this.heap.pop()!;
    if (at < this.heap.length) this.settle(last, at);
  }

  /** Returns the names whose deadline is less than `end`. They keep it. */
  before(end: number): readonly string[] {
    const names: string[] = [];
    const visit = (at: number): void => {
      const entry = this.heap[at];
      if (entry === undefined || entry.deadline >= end) return;
      names.push(entry.name);
      visit(2 * at + 1);
      visit(2 * at + 2);
    };
    visit(0);
    return names;
  }

  /** Fills a position with an entry, and moves that up or down until the heap is in order. */
  private settle(entry: Entry, from: number): void {
    let at = from;
    for (let next = this.stepOf(entry, at); next !== undefined; next = this.stepOf(entry, at)) {
      this.put(this.heap[next]!, at);
      at = next;
    }
    this.put(entry, at);
  }

  /** Returns the parent or the child that must take this position instead of the entry. */
  private stepOf({ deadline }: Entry, at: number): number | undefined {
    const deadlineAt = (position: number): number => this.heap[position]?.deadline ?? Infinity;
    const parent = (at - 1) >> 1;
    if (at > 0 && deadlineAt(parent) > deadline) return parent;
    const left = 2 * at + 1;
    const child = deadlineAt(left + 1) < deadlineAt(left) ? left + 1 : left;
    return deadlineAt(child) < deadline ? child : undefined;
  }

  private put(entry: Entry, at: number): void {
    this.heap[at] = entry;
    this.positions.set(entry.name, at);
  }
}
