/** The origin of a piece of work. A node's own work has no subject. */
export interface Caller {
  readonly ns: string;
  /** The subject of the client's token. */
  readonly subject?: string | undefined;
}

export interface Work {
  readonly caller: Caller;
  /** The estimated processing time. */
  readonly costMs: number;
}

export interface Queue<Item extends Work> {
  /** The item that is due first. */
  readonly next: Item | undefined;
  add(item: Item): void;
  remove(item: Item): void;
  /** Counts work that was done for a caller, so that its further items are due later. */
  charge(caller: Caller, costMs: number): void;
  oldestOf(caller: Caller): Item | undefined;
}

/**
 * Gives each namespace the same processing time, and each subject the same part of the time of its namespace. The items
 * of one caller keep their order. It needs no clock, and stores nothing about callers that have no item.
 */
export function fairQueue<Item extends Work>(): Queue<Item> {
  const subjects = (): Queue<Item> =>
    new Flows<Item>(
      ({ subject }) => subject,
      () => new InOrder(),
    );
  return new Flows<Item>(({ ns }) => ns, subjects);
}

interface Flow<Item extends Work> {
  readonly key: string | undefined;
  readonly queue: Queue<Item>;
  /** The virtual times at which its next item would start and finish. */
  start: number;
  finish: number;
}

/** An item is small beside one with ten times its cost. After each large item, small ones of this total cost may pass. */
const SMALL = 0.1;
const PASSING_MS = 1;

/**
 * Weighted fair queueing (Demers, Keshav and Shenker, 1989) with equal weights: the next item is the one that would finish
 * first if all flows were served at once. So a small item of a new flow passes the large items of any number of others.
 */
class Flows<Item extends Work> implements Queue<Item> {
  private readonly flows = new Map<string | undefined, Flow<Item>>();
  /** The flow that is due first is at the end. */
  private readonly order: Flow<Item>[] = [];
  /** The virtual time: the processing time that a flow has deserved if it has always had items. */
  private now = 0;
  /** The work that may still pass overdue items. */
  private passingMs = PASSING_MS;

  constructor(
    private readonly keyOf: (caller: Caller) => string | undefined,
    private readonly newQueue: () => Queue<Item>,
  ) {}

  get next(): Item | undefined {
    return this.order.at(-1)?.queue.next;
  }

  add(item: Item): void {
    const key = this.keyOf(item.caller);
    const flow = this.flows.get(key) ?? {
      key,
      queue: this.newQueue(),
      start: this.startOf(item),
      finish: NaN,
    };
    this.flows.set(key, flow);
    flow.queue.add(item);
    this.place(flow);
  }

  remove(item: Item): void {
    const flow = this.flows.get(this.keyOf(item.caller)) as Flow<Item>;
    flow.queue.remove(item);
    this.place(flow);
  }

  charge(caller: Caller, costMs: number): void {
    const flow = this.flows.get(this.keyOf(caller));
    this.passingMs = Math.min(PASSING_MS, this.passingMs + costMs * SMALL);
    this.now += costMs / (this.flows.size + (flow ? 0 : 1));
    if (flow === undefined) return;
    flow.start += costMs;
    flow.queue.charge(caller, costMs);
    this.place(flow);
  }

  oldestOf(caller: Caller): Item | undefined {
    return this.flows.get(this.keyOf(caller))?.queue.oldestOf(caller);
  }

  /** Many large items can become overdue together. A small one passes them too, but a stream of small ones can't starve them. */
  private startOf({ costMs }: Item): number {
    const first = this.order.at(-1);
    if (first === undefined || this.now + costMs < first.finish) return this.now;
    if (costMs > this.passingMs || costMs > (this.next as Item).costMs * SMALL) return this.now;
    this.passingMs -= costMs;
    return first.finish - 2 * costMs;
  }

  /** Moves a flow to its place in the order, after the flows that are due at the same time. Drops an empty one. */
  private place(flow: Flow<Item>): void {
    const { order } = this;
    const { next } = flow.queue;
    const finish = flow.start + (next?.costMs ?? NaN);
    if (finish === flow.finish) return;
    if (!Number.isNaN(flow.finish)) order.splice(order.lastIndexOf(flow), 1);
    flow.finish = finish;
    if (next === undefined) return void this.flows.delete(flow.key);
    let [low, high] = [0, order.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((order[middle] as Flow<Item>).finish > finish) low = middle + 1;
      else high = middle;
    }
    order.splice(low, 0, flow);
  }
}

class InOrder<Item extends Work> implements Queue<Item> {
  private readonly items: Item[] = [];

  get next(): Item | undefined {
    return this.items[0];
  }

  add(item: Item): void {
    this.items.push(item);
  }

  remove(item: Item): void {
    if (item === this.items[0]) this.items.shift();
    else this.items.splice(this.items.indexOf(item), 1);
  }

  charge(): void {}

  oldestOf(): Item | undefined {
    return this.next;
  }
}
