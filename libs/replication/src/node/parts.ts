import type { NodeContext } from '../cluster/node-context';
import type { NodePart } from '../cluster/node-part';
import { accessPart, type AccessPart } from '../features/access/access-part';
import {
  type BackupHistories,
  backupHistoriesPart,
} from '../features/backup-histories/backup-histories-part';
import { balancePart } from '../features/balance/balance-part';
import { type ChangesPart, changesPart } from '../features/changes/changes-part';
import { claimsPart, type ClaimsPart } from '../features/claims/claims-part';
import { PartialCopies } from '../features/disk-relief/partial-copies';
import { StateReopening } from '../features/disk-relief/state-reopening';
import { type ErasurePart, erasurePart } from '../features/erasure/erasure-part';
import { fairnessPart } from '../features/fairness/fairness-part';
import { type ForksPart, forksPart } from '../features/forks/forks-part';
import { healthPart } from '../features/health/health-part';
import { addIndexing } from '../features/indexes/indexing-job';
import { membershipPart } from '../features/membership/membership-part';
import { removalDrainPart } from '../features/membership/removal-drain';
import { movesPart } from '../features/moves/moves-part';
import { type NamespacesPart, namespacesPart } from '../features/namespaces/namespaces-part';
import { type PoolOperations, poolsPart } from '../features/pools/pools-part';
import { quotasPart, type QuotasPart } from '../features/quotas/quotas-part';
import { regionsPart } from '../features/regions/regions-part';
import { type RemovalsPart, removalsPart } from '../features/removals/removals-part';
import { Reopenings } from '../features/reopening/reopenings';
import { type RepairPart, repairPart } from '../features/repair/repair-part';
import { type ReservationsPart, reservationsPart } from '../features/reservations/reservations-part';
import { retentionPart } from '../features/retention/retention-part';
import { Reviews } from '../features/reviews/reviews';
import { type RewindsPart, rewindsPart } from '../features/rewinds/rewinds-part';
import { rulesPart } from '../features/rules/rules-part';
import { runMetricsPart, type RunMetricsPart } from '../features/runs/run-metrics-part';
import { type SearchOperations, searchPart } from '../features/search/search-part';
import { type SnapshotsPart, snapshotsPart } from '../features/snapshots/snapshots-part';
import { streamsPart } from '../features/streams/streams-part';
import { type TestClockOperations, testClockPart } from '../features/test-clock/test-clock-part';
import { type TimeOperations, timePart } from '../features/time/time-part';
import { type TriggerOperations, triggersPart } from '../features/triggers/triggers-part';
import { electionTimeoutMs, type NodeOptions, type NodeTuning } from './node-options';

export interface Features {
  /** In the order in which the node calls them, and in which proposals pass their stages. */
  readonly parts: readonly NodePart[];
  /** The requests that features offer to the server. */
  readonly operations: {
    readonly time: TimeOperations;
    readonly testClock: TestClockOperations | undefined;
    readonly access: AccessPart['operations'];
    readonly backupHistories: BackupHistories;
    readonly namespaces: NamespacesPart['operations'];
    readonly removals: RemovalsPart['operations'];
    readonly reopenings: Reopenings;
    readonly forks: ForksPart['operations'];
    readonly rewinds: RewindsPart['operations'];
    readonly snapshots: SnapshotsPart['operations'];
    readonly claims: ClaimsPart['operations'];
    readonly pools: PoolOperations;
    readonly triggers: TriggerOperations;
    readonly watches: ChangesPart['operations'];
    readonly search: SearchOperations;
    readonly quotas: QuotasPart['operations'];
    readonly runs: RunMetricsPart['operations'];
    readonly shortagesOf: ReservationsPart['shortagesOf'];
    readonly startErasureRound: ErasurePart['startRound'];
    readonly partialCopies: Pick<PartialCopies, 'deleteAtStart'>;
    readonly damage: RepairPart['damage'];
  };
}

/** The one list of a node's features. A feature that uses another one gets it as an argument. */
// eslint-disable-next-line max-lines-per-function -- a list without logic, which grows with each feature
export function featuresOf(context: NodeContext, settings: NodeOptions & NodeTuning): Features {
  const time = timePart(context, settings);
  const access = accessPart(context);
  const backupHistories = backupHistoriesPart(context);
  const snapshots = snapshotsPart(context, settings);
  const changes = changesPart(context, settings);
  const claims = claimsPart(context);
  const pools = poolsPart(context, claims);
  const triggers = triggersPart(context);
  const search = searchPart(context);
  const reviews = new Reviews(context);
  const quotas = quotasPart(context, settings, reviews);
  const runMetrics = runMetricsPart(context, reviews);
  const reservations = reservationsPart(context);
  const moves = movesPart(context, reservations.copies);
  const namespaces = namespacesPart(context, moves);
  const removals = removalsPart(context, namespaces.operations);
  const forks = forksPart(context, settings, { namespaces, removals }, reservations.copies);
  const rewinds = rewindsPart(context, settings, namespaces.operations, reservations.copies);
  const regions = regionsPart(context, settings);
  const erasure = erasurePart(context, settings, snapshots, removals.end);
  const partialCopies = new PartialCopies(context);
  new StateReopening(context);
  addIndexing(context, settings, reservations.copies, reviews);
  const repair = repairPart(context, settings, snapshots.operations);
  const testClock = testClockPart(context, settings.testClock, () => triggers.operations.settle());
  const forMoves = { namespaces: namespaces.operations, snapshots: snapshots.operations };
  return {
    parts: [
      // Before the guards of the time, and before the stages that delay commands.
      testClock,
      time,
      access,
      backupHistories,
      snapshots,
      changes,
      claims,
      pools,
      triggers,
      search,
      // Before the parts whose work it finds.
      reviews,
      runMetrics,
      rulesPart(context),
      rewinds,
      // Quotas refuse single operations, so they come before the stages that combine them.
      quotas,
      streamsPart(),
      forks,
      reservations,
      // The last stage that delays commands, so that it sees the commands as they enter the log.
      fairnessPart(context, settings.observer),
      retentionPart(context, settings, (group) => snapshots.stored.trimmableTo(group), reviews),
      moves,
      namespaces,
      membershipPart(context, settings, namespaces.operations, reservations.members),
      removalDrainPart(context, settings.removalDrain),
      regions,
      balancePart(context, settings, { ...forMoves, regions: regions.planner }),
      erasure,
      removals,
      healthPart(context, { ...settings, electionTimeoutMs: electionTimeoutMs(settings) }),
      repair,
    ],
    operations: {
      time: time.operations,
      testClock: testClock.operations,
      access: access.operations,
      backupHistories: backupHistories.operations,
      namespaces: namespaces.operations,
      removals: removals.operations,
      reopenings: new Reopenings(context),
      forks: forks.operations,
      rewinds: rewinds.operations,
      snapshots: snapshots.operations,
      claims: claims.operations,
      pools: pools.operations,
      triggers: triggers.operations,
      watches: changes.operations,
      search: search.operations,
      quotas: quotas.operations,
      runs: runMetrics.operations,
      shortagesOf: reservations.shortagesOf,
      startErasureRound: erasure.startRound,
      partialCopies,
      damage: repair.damage,
    },
  };
}
