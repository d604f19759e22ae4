/** A request of a channel, from its frame until its response. */
export class Exchange {
  /** Whether its client has cancelled it, or has closed its side of the connection. */
  isAbandoned = false;
  private isOver = false;
  private readonly onOver: (() => void)[] = [];

  /** `end` is called once: with the frame of the response, or without one if the request was dropped. */
  constructor(
    /** Absent if the client sends one request at a time. */
    readonly number: number | undefined,
    private readonly end: (response: Buffer | undefined) => void,
  ) {}

  respond(frame: Buffer): void {
    this.finish(frame);
  }

  drop(): void {
    this.isAbandoned = true;
    this.finish(undefined);
  }

  /** The client sends nothing more. A request that waits, such as a claim, ends at once. Any other one gets its response. */
  abandon(): void {
    this.isAbandoned = true;
    if (this.onOver.length > 0) this.drop();
  }

  whenOver(callback: () => void): void {
    if (this.isOver) return callback();
    this.onOver.push(callback);
    if (this.isAbandoned) this.drop();
  }

  private finish(response: Buffer | undefined): void {
    if (this.isOver) return;
    this.isOver = true;
    this.end(response);
    for (const callback of this.onOver) callback();
  }
}
