import { decodeUtf8 } from '#codec';
import type { WhereCondition } from '#contracts';
import { costOf, findValue, meets } from '#state-machine';
import type { StoredObject } from '../bodies';
import { invalid } from '../errors';
import type { Reading } from '../query';
import type { VectorSpace } from '../vectors/space';

export interface Found {
  readonly id: string;
  readonly json: Uint8Array;
  /** Normalized. Only set in a search by vector. */
  readonly vector: Float32Array | undefined;
}

export interface FoundObjectsOptions {
  /** The commit position of the search. */
  readonly position: number;
  readonly nowMs: number;
  readonly where: readonly WhereCondition[];
  readonly space: VectorSpace | undefined;
}

/** JSON that one search keeps in memory. It reads further objects again each time. */
const KEPT_BYTES = 16 * 1_048_576;
/** Bytes that the `where` of one search may compare, weighted as for queries: about a second of work. */
const FILTER_COST = 268_435_456;

/** The objects that one search has read, as of its position. */
export class FoundObjects {
  private readonly kept = new Map<string, Found | undefined>();
  private bytes = 0;
  private budget = FILTER_COST;

  constructor(private readonly options: FoundObjectsOptions) {}

  get isFull(): boolean {
    return this.bytes > KEPT_BYTES;
  }

  /** Visits those of the objects that exist, in any order. Stops reading when `isEnough` returns `true`. */
  *each(ids: readonly string[], visit: (found: Found) => void, isEnough?: () => boolean): Reading<void> {
    let unread: readonly string[] = ids.filter((id) => !this.kept.has(id));
    for (const found of ids.flatMap((id) => this.kept.get(id) ?? [])) visit(found);
    for (const isPast of [false, true]) {
      const changed: string[] = [];
      while (unread.length > 0 && isEnough?.() !== true) {
        const objects = yield { ids: unread, isPast };
        objects.forEach((json, at) => {
          const object = json && (JSON.parse(decodeUtf8(json)) as StoredObject);
          if (!isPast && (object?.commit_seq ?? Infinity) > this.options.position) changed.push(unread[at]!);
          else this.take(unread[at]!, json, object, visit);
        });
        unread = unread.slice(objects.length);
      }
      unread = changed;
    }
  }

  /** Whether an object meets the `where` of the search. Throws if the search has compared too much. */
  matches({ json, vector }: Found): boolean {
    const { where } = this.options;
    if (where.length === 0) return true;
    this.budget -= (1 + costOf(where)) * Math.max(0, json.length - (vector?.byteLength ?? 0));
    if (this.budget < 0)
      throw invalid('filter', 'where compares too much data; also filter by type, tags or prefix');
    return meets(json, findValue(json, 0, ['body'])!.start, where);
  }

  private take(
    id: string,
    json: Uint8Array | undefined,
    object: StoredObject | undefined,
    visit: (found: Found) => void,
  ): void {
    const { nowMs, space } = this.options;
    const isLive = json && object && (!object.expires_at || Date.parse(object.expires_at) > nowMs);
    const found = isLive ? { id, json, vector: space?.vectorOf(object.body) } : undefined;
    this.bytes += json?.length ?? 0;
    if (!this.isFull) this.kept.set(id, found);
    if (found) visit(found);
  }
}
