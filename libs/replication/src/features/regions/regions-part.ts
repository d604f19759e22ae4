import type { GroupId } from '#contracts';
import type { Directory } from '../../cluster/directory';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import type { RegionStatus } from '../../protocol/region-reports';
import { CallerMeter } from './caller-meter';
import { RegionPlanner } from './region-planner';

export interface RegionTuning {
  /** Leaders follow their callers between regions whose round trip takes at least this long. */
  readonly distantMs: number;
}

export interface RegionsPart extends NodePart {
  readonly planner: RegionPlanner;
}

/** Measures the callers and the distances of this node, plans which region leads each namespace, and keeps leases. */
export function regionsPart(
  context: NodeContext,
  { distantMs, balanceMs }: RegionTuning & { readonly balanceMs: number },
): RegionsPart {
  const meter = new CallerMeter(context.clock, balanceMs);
  let roundTrips: RegionStatus['roundTrips'] = [];
  let hasDistantRegion = false;
  let leased: ReadonlySet<GroupId> | undefined;
  context.router.onCall((ns) => {
    if (hasDistantRegion) meter.count(ns);
  });
  return {
    planner: new RegionPlanner(context.directory, distantMs),
    tick: () => {
      roundTrips = roundTripsByRegion(context);
      hasDistantRegion = roundTrips.some(([, ms]) => ms >= distantMs);
      meter.tick();
      leased ??= leasedGroups(context.directory);
      for (const { group, lease } of context.driver.all())
        lease.isWanted = leased.has(group) && !context.isStopping();
    },
    directoryChanged: () => (leased = undefined),
    status: () => (roundTrips.length === 0 ? {} : { roundTrips, callers: meter.callers }),
  };
}

/** A lease costs heartbeats, so only groups that serve a namespace with `"reads": "lease"` keep one. */
function leasedGroups(directory: Directory): ReadonlySet<GroupId> {
  const patterns = [...directory.patterns.values()].filter(({ settings }) => settings.reads === 'lease');
  return new Set([
    ...[...directory.cohorts].filter(({ reads }) => reads === 'lease').map(({ group }) => group),
    ...patterns.flatMap(({ prefix }) => [...directory.groupsUnder(prefix)]),
  ]);
}

function roundTripsByRegion({ directory, region, roundTripMs }: NodeContext): RegionStatus['roundTrips'] {
  const shortest = new Map<string, number>();
  for (const node of directory.nodes.values()) {
    const ms = node.region === region ? undefined : roundTripMs(node.member);
    if (ms !== undefined)
      shortest.set(node.region, Math.min(Math.round(ms), shortest.get(node.region) ?? Infinity));
  }
  return [...shortest];
}
