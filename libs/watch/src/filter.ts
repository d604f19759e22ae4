import { ReplacedDetail, type ChangeEvent, type ReplacedVersion, type WhereCondition } from '#contracts';
import { ComparedObject } from '#state-machine';
import type { Effort } from './effort';
import type { WatchFilter } from './types';

/** The event that a watcher receives for a change. */
export type Delivery = 'put' | 'delete' | 'leave';

/** The work on an event besides that on its objects. */
const EVENT_BYTES = 256;

/** The objects of a batch that filters with `where` compare. */
export class ComparedObjects {
  private readonly objects = new Map<Uint8Array, ComparedObject>();

  /** The values of all `expected` conditions are found in one pass over an object. */
  constructor(private readonly expected: readonly WhereCondition[]) {}

  meet(json: Uint8Array, where: readonly WhereCondition[], effort: Effort): boolean {
    let object = this.objects.get(json);
    if (object === undefined) this.objects.set(json, (object = new ComparedObject(json, this.expected)));
    const before = object.workBytes;
    const meets = object.meets(where);
    effort.bytes += object.workBytes - before;
    return meets;
  }
}

/** A filter prepared for matching. Watchers with the same `key` receive the same events. */
export class CompiledFilter {
  readonly key: string;
  /** The part of replaced versions that the filter compares. */
  readonly detail: ReplacedDetail;
  readonly where: readonly WhereCondition[];
  private readonly prefix: string;
  private readonly type: string | undefined;
  private readonly tags: readonly (readonly [key: string, value: string])[];

  constructor(filter: WatchFilter) {
    this.prefix = filter.prefix ?? '';
    this.type = filter.type;
    this.tags = Object.entries(filter.tags ?? {}).sort(([a], [b]) => (a < b ? -1 : 1));
    this.where = filter.where ?? [];
    const conditions = this.where.map(({ text, operator, value, valueJson }) => [
      text,
      operator,
      value,
      valueJson,
    ]);
    this.key = JSON.stringify([this.prefix, this.type ?? null, this.tags, conditions]);
    const comparesLabels = this.type !== undefined || this.tags.length > 0;
    if (this.where.length > 0) this.detail = ReplacedDetail.objects;
    else this.detail = comparesLabels ? ReplacedDetail.labels : ReplacedDetail.none;
  }

  /**
   * Returns the event for a change: `put` if the new version matches, and `leave` or `delete` if only the version before
   * did. A version that was not read counts as a match, because a client can ignore an event for an object that it
   * doesn't have, but can't detect a missing one.
   */
  deliveryOf(event: ChangeEvent, objects: ComparedObjects, effort: Effort): Delivery | undefined {
    effort.bytes += EVENT_BYTES + this.key.length;
    const { kind, id, replaced } = event;
    if (this.prefix !== '' && !id.startsWith(this.prefix)) return undefined;
    if (kind === 'delete') {
      const { type, tags } = event;
      return this.matches({ type, tags, object: replaced?.object }, objects, effort) ? 'delete' : undefined;
    }
    if (this.matches(event, objects, effort)) return 'put';
    const didMatch = replaced === undefined || (replaced !== null && this.matches(replaced, objects, effort));
    return didMatch ? 'leave' : undefined;
  }

  private matches(
    { type, tags, object }: ReplacedVersion,
    objects: ComparedObjects,
    effort: Effort,
  ): boolean {
    if (this.type !== undefined && type !== this.type) return false;
    for (const [key, value] of this.tags) if (tags[key] !== value) return false;
    return this.where.length === 0 || object === undefined || objects.meet(object, this.where, effort);
  }
}
