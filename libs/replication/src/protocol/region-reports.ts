import type { GroupId } from '#contracts';

/** The part of a node's status from which leaders are placed near their callers. Older nodes send none of it. */
export interface RegionStatus {
  /** The shortest round trip from this node to each other region, in milliseconds. */
  readonly roundTrips: readonly (readonly [region: string, ms: number])[];
  /** The requests that clients sent to this node during the last check interval. Empty without a distant region. */
  readonly callers: readonly (readonly [ns: string, requests: number])[];
}

/** Explains to operators which region should lead a namespace. */
export interface HomeReport {
  readonly ns: string;
  readonly region: string;
  readonly group: GroupId;
  /** Why this region was chosen. */
  readonly reason: string;
  /** Why the region does not lead the namespace yet; `undefined` if it does. */
  readonly pending: string | undefined;
}
