import { type Call, Group, type Outcome } from './group.js';

/** A character has at most three bytes of UTF-8, so a request stays below the server's limit of 1 MiB. */
const MAX_GROUP_LENGTH = 256 * 1024;
/** Smaller requests cost the nodes more for each call. Larger ones only delay the first results. */
const FULL_GROUP_SIZE = 64;
const MAX_WAIT_MS = 20;
/** Callers that got their results together make their next calls within this many turns of the microtask queue. */
const TURNS_PER_MOMENT = 24;

/**
 * Gathers calls that can share a request: those with the same namespace, token and kind.
 *
 * While no request is under way, the calls of one moment are sent at once. With n requests under way, a call waits at
 * most n milliseconds for others. The wait therefore grows only with the square root of the round trip: at 80 ms, about
 * nine requests are under way. A slow request never holds up later calls.
 */
export class Lane {
  private underWay = 0;
  private open: { readonly group: Group; readonly start: () => void } | undefined;
  private timer: ReturnType<typeof setTimeout> | undefined;

  constructor(
    /** Settles the calls of a group, and resolves when its request has ended. Never rejects. */
    private readonly send: (group: Group) => Promise<void>,
    private readonly onIdle: () => void,
  ) {}

  add(call: Call, maxCalls: number): Promise<Outcome> {
    if (this.open && this.open.group.length + call.head.length + call.line.length > MAX_GROUP_LENGTH)
      this.close();
    const group = this.open?.group ?? this.begin();
    const outcome = group.add(call);
    if (group.size >= Math.min(maxCalls, FULL_GROUP_SIZE * Math.max(1, this.underWay))) this.close();
    return outcome;
  }

  private begin(): Group {
    const group = new Group();
    let start = (): void => undefined;
    // The request runs in the asynchronous context of its first call, which a token function or a tracer may read.
    void new Promise<void>((resolve) => (start = resolve)).then(() => this.run(group));
    this.open = { group, start };
    if (this.underWay === 0) void this.closeAfterMoment();
    else this.timer = setTimeout(() => this.close(), Math.min(this.underWay, MAX_WAIT_MS));
    return group;
  }

  private close(): void {
    clearTimeout(this.timer);
    this.underWay++;
    this.open?.start();
    this.open = undefined;
  }

  /** A timer would add a millisecond, and not every runtime has `setImmediate`. */
  private async closeAfterMoment(): Promise<void> {
    const { open } = this;
    for (let turn = 0; turn < TURNS_PER_MOMENT; turn++) await Promise.resolve();
    if (this.open === open) this.close();
  }

  private async run(group: Group): Promise<void> {
    await this.send(group);
    if (--this.underWay > 0) return;
    if (this.open) void this.closeAfterMoment();
    else this.onIdle();
  }
}
