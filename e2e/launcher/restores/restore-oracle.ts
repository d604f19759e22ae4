import { isDeepStrictEqual } from 'node:util';
import type { DumpedObject, RestorableRange } from './backups';

/** The state of the cluster at a time when no request was under way. */
export interface Recorded {
  readonly timeMs: number;
  readonly objects: readonly DumpedObject[];
}

/** A named snapshot that a node has confirmed. */
export interface RecordedSnapshot extends Recorded {
  readonly id: string;
}

/** Computes the content that a restore point must have, from responses and metrics alone. */
export class RestoreOracle {
  readonly moments: Recorded[] = [];
  readonly snapshots: RecordedSnapshot[] = [];
  /** The moments that the metric has reported as backed up. No later request may take one away. */
  readonly promised = new Set<Recorded>();
  private readonly erasures: { timeMs: number; ns: string; id: string }[] = [];
  /** The times at which a restore has begun a new cluster. */
  private readonly restoresMs: number[] = [];
  private readonly pins = new Map<string, string>();

  erased(ns: string, id: string): void {
    this.erasures.push({ timeMs: Date.now(), ns, id });
  }

  restored(): void {
    this.restoresMs.push(Date.now());
  }

  /** The namespace leaves all other regions, with its past. */
  pinned(ns: string, region: string): void {
    this.pins.set(ns, region);
  }

  isPinned(ns: string): boolean {
    return this.pins.has(ns);
  }

  /** Every recorded moment is backed up. */
  verified(): void {
    for (const moment of this.moments) this.promised.add(moment);
  }

  /** Returns the times of promised moments that are outside of all ranges. */
  unlisted(ranges: readonly RestorableRange[]): readonly string[] {
    return [...this.promised]
      .filter(({ timeMs }) => !ranges.some(({ fromMs, untilMs }) => fromMs <= timeMs && timeMs <= untilMs))
      .map(({ timeMs }) => new Date(timeMs).toISOString());
  }

  /** Returns the objects that a restore in a region must yield. Erasures change all named snapshots. A backup repeats those of the moment's own cluster. */
  expected(point: Recorded | RecordedSnapshot, region: string): readonly DumpedObject[] {
    const successorMs = 'id' in point ? undefined : this.restoresMs.find((timeMs) => timeMs > point.timeMs);
    const erasures = this.erasures.filter(
      ({ timeMs }) => point.timeMs < timeMs && timeMs < (successorMs ?? Infinity),
    );
    return point.objects.filter(
      ({ ns, id }) =>
        (this.pins.get(ns) ?? region) === region && !erasures.some((one) => one.ns === ns && one.id === id),
    );
  }

  /** Describes the differences between a restored state and the expected one, including positions and times. */
  differences(point: Recorded | RecordedSnapshot, region: string, found: readonly DumpedObject[]): string[] {
    const expected = this.expected(point, region);
    const without = (left: readonly DumpedObject[], right: readonly DumpedObject[]): string[] =>
      left
        .filter((one) => !right.some((other) => isDeepStrictEqual(one, other)))
        .map(({ ns, id, body, commit_seq }) => `${ns}/${id}=${JSON.stringify(body)} at ${commit_seq}`);
    // A region that may keep a pinned namespace may also drop it from the snapshots of its earlier group.
    const isKept = ({ ns }: DumpedObject): boolean =>
      !('id' in point && this.pins.has(ns)) || found.some((one) => one.ns === ns);
    return [
      ...without(expected.filter(isKept), found).map((what) => `missing: ${what}`),
      ...without(found, expected).map((what) => `unexpected: ${what}`),
    ];
  }
}
