/// <reference lib="esnext.disposable" preserve="true" />
import { ApiError, ConflictError, LeaseLostError } from '../errors.js';
import { isTransient } from '../transport/sender.js';
import { wait } from '../transport/waiting.js';
import { leaseTimeMs } from './clock.js';
import type { Fence } from './fence.js';

/** The state of a lease on the server. */
export interface LeaseRecord {
  /** The key of the lease. */
  readonly key: string;
  /** The name of the holder. */
  readonly owner: string;
  /** The fencing token. It increases with each new holder. */
  readonly token: number;
  /** The time at which the lease expires unless it is renewed, RFC 3339. */
  readonly expires_at: string;
}

/** The requests that renew and release a lease. */
export interface LeaseRequests {
  /** The leases that the client holds. */
  readonly held: Set<object>;
  renew(
    lease: LeaseRecord,
    ttlSeconds: number,
    limits: { readonly signal: AbortSignal; readonly attemptMs: number },
  ): Promise<LeaseRecord>;
  release(lease: LeaseRecord): Promise<void>;
}

/** A renewal after a third of the TTL leaves time to retry it. */
export const RENEWALS_PER_TTL = 3;
/** An endpoint gets a fifth of the TTL for a renewal, so that the next one still has time. */
const ATTEMPTS_PER_TTL = 5;
const RETRY_MS = 250;
/** Timers stand still while the machine is suspended, so a lease reads its clock at least this often. */
const LONGEST_WAIT_MS = 5_000;

/**
 * A held lease, renewed in the background until it is released. Writes with the option `{ lease }` succeed only while it
 * is held. Stop any other work that depends on it when {@link signal} is aborted. The client counts the TTL from the
 * time at which it sent the request, so the lease ends here no later than on the server.
 */
export class Lease implements Fence, AsyncDisposable {
  private readonly lostController = new AbortController();
  private readonly releaseController = new AbortController();
  private readonly renewals: Promise<void>;
  private expiresAtMs = 0;
  private readonly onRenewal: (() => void)[] = [];

  /** @internal */
  constructor(
    private record: LeaseRecord,
    private readonly requests: LeaseRequests,
    private readonly ttlSeconds: number,
    /** The time at which the acquiring request was sent, by `leaseTimeMs()`. */
    requestedMs: number,
    /** After a long wait, `requestedMs` is an estimate. The lease has certainly not begun before this time. */
    private earliestMs = requestedMs,
  ) {
    requests.held.add(this);
    this.renewals = this.renewUntilStopped(requestedMs);
  }

  /** The key of the lease. */
  get key(): string {
    return this.record.key;
  }
  /** The name of the holder. */
  get owner(): string {
    return this.record.owner;
  }
  /** The fencing token. It increases with each new holder. */
  get token(): number {
    return this.record.token;
  }
  /** The time at which the lease expires unless it is renewed, RFC 3339. */
  get expiresAt(): string {
    return this.record.expires_at;
  }
  /** Aborted when the lease is lost, with a {@link LeaseLostError} or the error that prevented its renewal. */
  get signal(): AbortSignal {
    return this.lostController.signal;
  }
  /** Whether the lease is neither lost nor released. */
  get isHeld(): boolean {
    return !this.lostController.signal.aborted && !this.releaseController.signal.aborted && !this.isOverdue;
  }

  /** After a pause of the process, this is true before the renewals notice the loss. @internal */
  get isOverdue(): boolean {
    return leaseTimeMs() >= this.expiresAtMs;
  }

  /** Unless the lease is certainly held, returns a promise that resolves at its next renewal or its end. @internal */
  confirmation(): Promise<unknown> | undefined {
    if (leaseTimeMs() < this.earliestMs + this.ttlSeconds * 1_000) return undefined;
    return Promise.race([this.renewals, new Promise<void>((resolve) => this.onRenewal.push(resolve))]);
  }

  /** Throws the reason of a loss, even if the renewals have not noticed it yet. @internal */
  throwIfLost(): void {
    this.signal.throwIfAborted();
    if (this.isOverdue && !this.releaseController.signal.aborted) throw expiredError(this.key);
  }

  /** Releases the lease, so that other clients can acquire it at once. Also resolves if it was already lost. */
  async release(): Promise<void> {
    if (this.releaseController.signal.aborted) return;
    this.releaseController.abort(new Error('the lease was released'));
    await this.renewals;
    if (this.lostController.signal.aborted) return;
    try {
      await this.requests.release(this.record);
    } catch (error) {
      if (!(error instanceof ConflictError)) throw error;
    } finally {
      this.requests.held.delete(this);
    }
  }

  /** Stops the renewals without a release, so that the key stays leased until the lease expires. @internal */
  letExpire(): void {
    this.requests.held.delete(this);
    this.releaseController.abort(new Error('the lease is no longer renewed'));
  }

  /** Releases the lease at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }

  private async renewUntilStopped(requestedMs: number): Promise<void> {
    const ttlMs = this.ttlSeconds * 1_000;
    this.expiresAtMs = requestedMs + ttlMs;
    let renewAtMs = requestedMs + ttlMs / RENEWALS_PER_TTL;
    let lastDurationMs = 0;
    const { signal } = this.releaseController;
    while (!signal.aborted) {
      const waitMs = Math.max(0, Math.min(renewAtMs, this.expiresAtMs) - leaseTimeMs());
      try {
        await wait(Math.min(waitMs, LONGEST_WAIT_MS), signal);
      } catch {
        return;
      }
      const sentMs = leaseTimeMs();
      if (sentMs >= this.expiresAtMs) return this.lose(expiredError(this.record.key));
      if (waitMs > LONGEST_WAIT_MS && sentMs < renewAtMs) continue;
      // The renewal is aborted when the lease expires, because its response would come too late.
      const timeout = new AbortController();
      const timer = setTimeout(() => timeout.abort(expiredError(this.record.key)), this.expiresAtMs - sentMs);
      // If the whole cluster is slow, another endpoint is no faster.
      const attemptMs = Math.ceil(Math.max(ttlMs / ATTEMPTS_PER_TTL, 2 * lastDurationMs));
      try {
        this.record = await this.requests.renew(this.record, this.ttlSeconds, {
          signal: timeout.signal,
          attemptMs,
        });
        lastDurationMs = leaseTimeMs() - sentMs;
        this.expiresAtMs = sentMs + ttlMs;
        renewAtMs = sentMs + ttlMs / RENEWALS_PER_TTL;
        this.earliestMs = sentMs;
        for (const resolve of this.onRenewal.splice(0)) resolve();
      } catch (error) {
        if (error instanceof ApiError && !isTransient(error)) return this.lose(error);
        renewAtMs = leaseTimeMs() + RETRY_MS;
      } finally {
        clearTimeout(timer);
      }
    }
  }

  private lose(error: Error): void {
    this.requests.held.delete(this);
    this.lostController.abort(error);
  }
}

const expiredError = (key: string): LeaseLostError =>
  new LeaseLostError({
    status: 409,
    code: 'lease_lost',
    detail: `the lease ${key} could not be renewed in time`,
  });
