// Keeps every object of a session alive for at least as long as its main head. See sdks/session-log/FORMAT.md.
import { PayloadTooLargeError } from '../errors.js';
import { randomId } from '../ids.js';
import type { BatchOperation, StoredObject } from '../objects.js';
import { type Objects, unchanged } from './objects.js';

export const EXPIRING_FORMAT = 2;
const MIN_PERIOD_SECONDS = 2;
/** The time that a writer has to remove the expiry of a session. */
const REMOVAL_SECONDS = 3_600;
/** The server accepts 100 years, and objects live longer than their session. */
const MAX_MINUTES = 50 * 365 * 24 * 60;
/** A batch also has two checks. */
const PATCHES_PER_BATCH = 125;

interface MarkerBody {
  readonly ttl_seconds: number | null;
  readonly period: string;
}
export type Marker = StoredObject<MarkerBody>;
export type Put = Extract<BatchOperation, { op: 'put' }>;
type Head = StoredObject<{ readonly generation: string; readonly period?: string; readonly main?: string }>;

/** The times to live of a writer, in seconds. They are `null` if its sessions don't expire. */
export class Expiry {
  readonly head: number | null = null;
  readonly objects: number | null = null;
  private readonly period: number = REMOVAL_SECONDS;

  constructor(minutes: number | undefined) {
    if (minutes === undefined) return;
    if (typeof minutes !== 'number' || !(minutes > 0 && minutes <= MAX_MINUTES))
      throw new RangeError(`ttlMinutes must be above 0 and at most 50 years, but is ${String(minutes)}`);
    this.head = Math.max(1, Math.round(minutes * 60));
    this.period = Math.max(Math.floor(this.head / 2), MIN_PERIOD_SECONDS);
    this.objects = this.head + this.period;
  }

  /** Returns the put that starts a period. Commits may extend the life of the head until this object expires. */
  marker(id: string): Put & { readonly body: MarkerBody } {
    const body = { ttl_seconds: this.head, period: randomId() };
    return { op: 'put', id, type: 'session.renewal', body, ttl_seconds: this.period };
  }

  /** Whether all objects of the session would outlive this main head after a commit. */
  allowsCommit(head: Head, marker: Marker | undefined): boolean {
    if (this.head === null) return !head.ttl_seconds;
    return marker?.body.ttl_seconds === this.head && marker.body.period === head.body.period;
  }
}

export const expiring = (put: Put, seconds: number | null): Put =>
  seconds ? { ...put, ttl_seconds: seconds } : put;

/** Gives the objects of a session a new time to live, or removes it. */
export class Renewal {
  /** `prefix` covers all logs of the session, and `head` is that of its main log. */
  constructor(
    private readonly objects: Objects,
    private readonly expiry: Expiry,
    private readonly prefix: string,
    private readonly head: Head,
  ) {}

  /** Takes the next step. The caller reads the head and the marker again, until they allow a commit. */
  async advance(markerId: string, marker: Marker | undefined): Promise<void> {
    const { objects, expiry } = this;
    const [sameHead, sameMarker] = [unchanged(this.head.id, this.head), unchanged(markerId, marker)];
    if (marker?.body.ttl_seconds !== expiry.head)
      return objects.batch({ op: 'check', ...sameHead }, { ...expiry.marker(markerId), ...sameMarker });
    const isLastStep = !this.outlivesObjects(marker);
    const patches = isLastStep ? await this.patches(marker) : [];
    const checks = [sameMarker, sameHead].map((same) => ({ op: 'check', ...same }) as const);
    for (let start = 0; start < patches.length; start += PATCHES_PER_BATCH)
      await this.apply(checks, patches.slice(start, start + PATCHES_PER_BATCH));
    const body = { format: EXPIRING_FORMAT, period: isLastStep && expiry.head ? marker.body.period : null };
    await objects.batch(
      { op: expiry.head ? 'check' : 'delete', ...sameMarker },
      { op: 'patch', ...sameHead, patch: { ttl_seconds: expiry.head, body } },
    );
  }

  /** Whether the life of the head must be shortened first. */
  private outlivesObjects(marker: Marker): boolean {
    const [ttl, end] = [this.expiry.objects, this.head.expires_at];
    return ttl !== null && (!end || Date.parse(end) - Date.parse(marker.ts) > ttl * 1_000);
  }

  private async patches(marker: Marker): Promise<BatchOperation[]> {
    const [ttl, main] = [this.expiry.objects, this.head.body.generation];
    const patches: BatchOperation[] = [];
    let live: string | undefined;
    // In the order of ids, a head precedes the objects of its log.
    for (const one of await this.objects.query({ prefix: this.prefix, fields: ['generation', 'main'] })) {
      let fields = {};
      if (live === undefined || !one.id.startsWith(live)) {
        const body = one.body as Partial<Head['body']> | null;
        if (!one.id.endsWith('/head') || !body?.generation || (body.main ?? main) !== main) continue;
        live = one.id.replace(/head$/, `log/${body.generation}/`);
        fields = { body: { format: EXPIRING_FORMAT, main } };
      }
      const isRenewed = (one.ttl_seconds ?? null) === ttl && (!ttl || one.commit_seq > marker.commit_seq);
      if (one.id !== this.head.id && !isRenewed)
        patches.push({ op: 'patch', ...unchanged(one.id, one), patch: { ttl_seconds: ttl, ...fields } });
    }
    return patches;
  }

  private async apply(checks: readonly BatchOperation[], patches: readonly BatchOperation[]): Promise<void> {
    try {
      await this.objects.batch(...checks, ...patches);
    } catch (error) {
      if (!(error instanceof PayloadTooLargeError) || patches.length < 2) throw error;
      await this.apply(checks, patches.slice(0, patches.length / 2));
      await this.apply(checks, patches.slice(patches.length / 2));
    }
  }
}
