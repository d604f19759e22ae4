import { isTokenFailure } from '../errors.js';
import type { Settings } from '../options.js';
import { backoffMs, unlessAborted, wait } from './waiting.js';

/** A single failure needs no warning. */
const SILENCE_MS = 1_000;

/** Provides the token of each attempt, and retries a failed token function where that saves work. */
export class TokenSource {
  /** The leases that the client holds. While there is one, calls retry the function: a failed call can end a run. */
  readonly leases = new Set<object>();
  private warnAtMs: number | undefined;

  constructor(private readonly settings: Pick<Settings, 'token' | 'retry' | 'warn'>) {}

  /** Returns a fixed token without a promise. Rejects with the function's own error. */
  get(
    signal: AbortSignal | undefined,
    maxRetries = this.settings.retry.maxRetries,
  ): string | undefined | Promise<string | undefined> {
    const token = this.settings.token();
    return typeof token === 'object' ? this.settled(token, signal, maxRetries) : token;
  }

  private async settled(
    first: Promise<string>,
    signal: AbortSignal | undefined,
    maxRetries: number,
  ): Promise<string | undefined> {
    // After an abort, nothing else handles its rejection.
    first.catch(() => undefined);
    try {
      const token = await unlessAborted(first, signal);
      this.warnAtMs = undefined;
      return token;
    } catch (error) {
      if (!isTokenFailure(error)) throw error;
      this.warnIfLasting(error);
      if (this.leases.size === 0 || maxRetries <= 0) throw error;
    }
    const { retry } = this.settings;
    await wait(backoffMs(retry.maxRetries - maxRetries + 1, retry), signal);
    return this.get(signal, maxRetries - 1);
  }

  /** The message of the error could contain a secret. */
  private warnIfLasting({ name }: Error): void {
    this.warnAtMs ??= Date.now() + SILENCE_MS;
    if (Date.now() < this.warnAtMs) return;
    this.warnAtMs = Infinity;
    this.settings.warn(`agentstate: the token function keeps failing (${name}); no request can be sent`);
  }
}
