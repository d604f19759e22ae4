import { shardOf, type Lane, type PeerAddress } from '#replication';

import { Connection } from './connection';
import type { TransportContext } from './context';
import { dial, type DialOutcome } from './dial';

/** An outgoing connection to a peer, redialed after every failure until stopped. */
export class PeerLink {
  private current: Connection | undefined;
  private cancelPending: () => void = () => undefined;
  private failures = 0;
  private loggedReason: string | undefined;
  private stopped = false;
  private isWaiting = false;

  constructor(
    private readonly context: TransportContext,
    readonly address: PeerAddress,
    private readonly lane: Lane,
    private readonly onChange: (connected: boolean) => void,
  ) {}

  /** `undefined` while there is no authenticated connection. */
  get connection(): Connection | undefined {
    return this.current;
  }

  start(): void {
    this.isWaiting = false;
    const { host, port, member, name } = this.address;
    this.cancelPending = dial(
      this.context,
      { host, port, shard: shardOf(name), lane: this.lane, expected: member },
      (outcome) => this.onDialed(outcome),
    );
  }

  /** Ends the wait for the next attempt, because the peer is known to be reachable. */
  hurry(): void {
    if (!this.isWaiting || this.stopped) return;
    this.cancelPending();
    this.start();
  }

  /** Stops permanently. Queued frames are still sent. */
  stop(cause: string): void {
    this.stopped = true;
    this.cancelPending();
    this.current?.finish(cause);
  }

  private onDialed(outcome: DialOutcome): void {
    if (!outcome.ok) {
      this.log(outcome.reason, outcome.detail);
      this.retryLater();
      return;
    }
    this.cancelPending = () => undefined;
    this.failures = 0;
    this.loggedReason = undefined;
    this.current = new Connection(this.context, outcome.frames, 'dialer', outcome.hello, {
      // The acceptor sends no messages or requests. Such frames close the connection before they reach these handlers.
      onMessage: () => undefined,
      onRequest: () => Promise.reject(new Error('a dialer accepts no requests')),
      onClosed: (cause) => this.onClosed(cause),
    });
    this.onChange(true);
  }

  private onClosed(cause: string): void {
    this.current = undefined;
    this.onChange(false);
    if (this.stopped) return;
    this.log('lost', cause);
    this.retryLater();
  }

  /** Exponential backoff with full jitter, so that the peers of a restarted node do not all reconnect at once. */
  private retryLater(): void {
    const { limits, clock, random } = this.context;
    const ceilingMs = Math.min(limits.backoffMaxMs, limits.backoffMinMs * 2 ** Math.min(this.failures, 30));
    this.failures++;
    this.isWaiting = true;
    this.cancelPending = clock.after(1 + random.below(ceilingMs), () => this.start());
  }

  /** Logs a repeated failure only once. */
  private log(reason: string, detail: string): void {
    if (reason === this.loggedReason) return;
    this.loggedReason = reason;
    const { name, host, port } = this.address;
    const fields = { peer: name, host, port, channel: this.lane, reason, detail };
    this.context.logger.warn('no connection to a peer', fields);
  }
}
