import type { SeededStream } from './random';

/** Traits of a whole run, with the share of runs that have each. */
const SHARES = {
  /** Objects have a time to live. */
  expiry: 0.5,
  /** Sending a snapshot takes longer than the log keeps its entries, and a voter is replaced after the faults. */
  slowSnapshots: 0.1,
  /** After the faults, a leader's disk hangs while clients write. */
  hungLeader: 0.1,
  /** Leaders crash right after a namespace has left their group, before they erase its rows. */
  abandonedRows: 0.5,
  /** In runs with several regions, one is lost permanently after the faults. */
  lostRegion: 0.4,
  /** Workers claim tasks. */
  tasks: 0.4,
  /** Clients fork a namespace and merge their forks. */
  forks: 0.5,
  /** Applying pauses within small entries, as it does within large ones. */
  pauses: 0.3,
  /** After the faults, one disk stays slow while clients write. */
  lastingSlowDisk: 0.2,
  /** After the faults, the link between a leader and a follower stays cut while clients write. */
  lastingBrokenLink: 0.2,
  /** Workers serve runs, while their namespace is moved, forked, merged, erased and limited. */
  runs: 0.25,
} as const;

export type Trait = keyof typeof SHARES;

export function drawTraits(random: SeededStream): ReadonlySet<Trait> {
  const all = Object.entries(SHARES) as [Trait, number][];
  return new Set(all.flatMap(([trait, share]) => (random.chance(share) ? [trait] : [])));
}
