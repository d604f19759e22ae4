import { StateError } from '#contracts';
import { RecentMap } from '#tokens';

/** Number of buckets kept in memory; an evicted subject starts again with a full bucket. */
const BUCKETS_MAX = 20_000;

interface Bucket {
  tokens: number;
  refilledMs: number;
}

/** Token buckets that hold one second's worth of requests: a burst of `qps`, then `qps` per second. */
export class RateLimiter {
  private readonly buckets = new RecentMap<string, Bucket>(BUCKETS_MAX);

  /**
   * Takes one request from the subject's bucket; throws `rate_limited` with the seconds until the next one is
   * available.
   */
  take(subject: string, qps: number, nowMs: number): void {
    const bucket = this.refilled(subject, qps, nowMs);
    refuseEmpty(bucket, qps);
    bucket.tokens -= 1;
  }

  /** Throws like {@link take}, without taking a request. */
  check(subject: string, qps: number, nowMs: number): void {
    refuseEmpty(this.refilled(subject, qps, nowMs), qps);
  }

  /** Takes one request, or the remainder if less is left, without throwing: for events that have already happened. */
  spend(subject: string, qps: number, nowMs: number): void {
    const bucket = this.refilled(subject, qps, nowMs);
    bucket.tokens = Math.max(0, bucket.tokens - 1);
  }

  private refilled(subject: string, qps: number, nowMs: number): Bucket {
    const burst = Math.max(1, qps);
    let bucket = this.buckets.get(subject);
    if (!bucket) {
      bucket = { tokens: burst, refilledMs: nowMs };
      this.buckets.set(subject, bucket);
    }
    const elapsedSeconds = Math.max(0, nowMs - bucket.refilledMs) / 1_000;
    bucket.tokens = Math.min(burst, bucket.tokens + elapsedSeconds * qps);
    bucket.refilledMs = nowMs;
    return bucket;
  }
}

function refuseEmpty(bucket: Bucket, qps: number): void {
  if (bucket.tokens >= 1) return;
  const waitSeconds = qps > 0 ? (1 - bucket.tokens) / qps : 60;
  throw new StateError('rate_limited', `The rate limit of ${qps} per second is exceeded. Wait, then retry.`, {
    retry_after: waitSeconds,
  });
}
