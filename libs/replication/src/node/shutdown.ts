import type { NodeContext } from '../cluster/node-context';
import type { NodePart } from '../cluster/node-part';
import { drainingError } from '../errors';
import { handLeadershipOver } from '../group/hand-over';
import { StateCorruption } from '../group/state-corruption';
import { StateDiskFull } from '../ports';

export interface ShutdownOptions {
  readonly context: NodeContext;
  readonly parts: readonly NodePart[];
  /** Maximum time that a stop waits for pending requests, in milliseconds. */
  readonly stopGraceMs: number;
}

const DRAIN_POLL_MS = 10;

/** Ends a node: hands its groups over, completes or rejects the pending requests, and closes its ports. */
export class Shutdown {
  /** Whether the node hands its groups over, and must not get them back. */
  hasBegun = false;
  private stopped: Promise<void> | undefined;

  constructor(private readonly options: ShutdownOptions) {}

  /** See `Engine.handOver`. */
  handOver(): Promise<void> {
    return this.whileWithinGrace(() => this.giveLeadershipAway());
  }

  /** See `Engine.stop`. */
  stop(): Promise<void> {
    return (this.stopped ??= this.drain());
  }

  /** Stops all parts, and closes the links, the log and the stores. */
  async release(): Promise<void> {
    const { driver, network, host, log } = this.options.context;
    driver.stop();
    await Promise.all(this.options.parts.map(async (part) => part.stop?.()));
    await network.close();
    await host.settled();
    const stores = [...driver.all()].map((replica) => replica.store);
    for (const store of stores) {
      await store.flush().catch((error: unknown) => {
        // The log still has these writes.
        if (!(error instanceof StateDiskFull || error instanceof StateCorruption)) throw error;
      });
    }
    try {
      await log.close();
    } finally {
      for (const store of stores) await store.close();
    }
  }

  private async drain(): Promise<void> {
    const { driver, router, forwarding } = this.options.context;
    router.drain();
    for (const part of this.options.parts) part.drain?.();
    const hasClients = (): boolean =>
      [...driver.all()].some(({ waitingClients }) => waitingClients > 0) ||
      !driver.pageTurns.isEmpty ||
      !forwarding.pending.isEmpty;
    await this.whileWithinGrace(() => this.giveLeadershipAway() || hasClients());
    driver.stop();
    driver.pageTurns.rejectAll(drainingError);
    for (const replica of driver.all()) replica.rejectWaiting(drainingError);
    await this.release();
  }

  private async whileWithinGrace(isBusy: () => boolean): Promise<void> {
    const { clock } = this.options.context;
    const deadlineMs = clock.monotonicMs() + this.options.stopGraceMs;
    while (isBusy() && clock.monotonicMs() < deadlineMs)
      await new Promise<void>((resolve) => clock.after(DRAIN_POLL_MS, resolve));
  }

  /**
   * Transfers leadership to other voters, and returns whether this node still leads any. Callers repeat this: no voter
   * may have been active recently, or the chosen one may not have taken over.
   */
  private giveLeadershipAway(): boolean {
    this.hasBegun = true;
    const led = [...this.options.context.driver.all()].filter(({ leadsOthers }) => leadsOthers);
    for (const replica of led) handLeadershipOver(replica);
    return led.length > 0;
  }
}
