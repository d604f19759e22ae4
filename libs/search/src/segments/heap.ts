/** A binary heap of numbers, whose top precedes all others. */
export class Heap {
  private items: number[] = [];

  constructor(private readonly precedes: (left: number, right: number) => boolean) {}

  get top(): number | undefined {
    return this.items[0];
  }

  addAll(items: readonly number[]): void {
    this.items = this.items.concat(items);
    for (let at = (this.items.length >> 1) - 1; at >= 0; at--) this.sink(at);
  }

  /** The heap must not be empty. */
  pop(): number {
    const top = this.items[0]!;
    this.items[0] = this.items.at(-1)!;
    this.items.pop();
    if (this.items.length > 0) this.sink(0);
    return top;
  }

  /** Restores the order after that of the top has changed. */
  lowerTop(): void {
    this.sink(0);
  }

  private sink(from: number): void {
    const { items, precedes } = this;
    const item = items[from]!;
    let at = from;
    for (let child = 2 * at + 1; child < items.length; at = child, child = 2 * at + 1) {
      if (child + 1 < items.length && precedes(items[child + 1]!, items[child]!)) child++;
      if (!precedes(items[child]!, item)) break;
      items[at] = items[child]!;
    }
    items[at] = item;
  }
}
