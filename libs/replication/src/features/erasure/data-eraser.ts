import type { GivenUp, GroupId, LogIndex } from '#contracts';
import {
  type ErasureRound,
  isRoundOpen,
  NOTHING_ERASED,
  type PendingErasure,
  readErasureRound,
} from '#state-machine';
import type { BackupPort } from '../snapshots/backup-port';
import type { NodeSnapshots } from '../snapshots/node-snapshots';
import type { Omission } from '../snapshots/part-rewrite';
import type { Directory } from '../../cluster/directory';
import type { Purge } from '../../cluster/documents';
import type { NodeStatus, ReplicaStatus, RoundLoss } from '../../protocol/node-status';
import type { LogStore } from '../../ports';
import type { NodeTime } from '../../group/log-time';
import type { Replica } from '../../group/replica';
import { begunPurges, isPurgedIn, type NamedPurge } from '../../cluster/earlier-groups';
import type { Jobs } from '../../jobs/jobs';
import type { Pass } from '../../jobs/pass';
import type { DerivedData } from './derived-data';
import { queuePages } from './erasure-queue';
import { StateRewriter, type StateRewriterOptions } from './state-rewriter';

export interface DataEraserOptions extends StateRewriterOptions {
  readonly region: string;
  readonly directory: Directory;
  readonly log: LogStore;
  readonly time: NodeTime;
  readonly snapshots: Pick<NodeSnapshots, 'rewriter' | 'lostByCut' | 'trimmableTo'>;
  readonly backups: BackupPort | undefined;
  readonly derived: DerivedData | undefined;
  /** Whether a replica is being deleted. Its leftovers in the log are purged only after that. */
  readonly isGivingUp: () => boolean;
  readonly onGivenUp: (givenUp: GivenUp) => void;
  readonly jobs: Jobs;
  readonly isOpened: () => boolean;
}

/** The progress of a purge or a round. The work has to wait several times, and must not start again each time. */
interface Progress {
  readonly replica: Replica | undefined;
  step: 'copies' | 'log' | 'backups' | 'done';
  readonly givenUp: GivenUp[];
}

/** The progress of erasure in a replica, as its status reports it. */
type Erased = Required<Pick<ReplicaStatus, 'scrubbedTo' | 'clearedTo' | 'erasedTo'>>;

const NOT_ERASED = { scrubbedTo: 0, clearedTo: 0, erasedTo: 0 } as Erased;

/** Number of rounds whose lost restore points a node reports. The leader reads them right after a round. */
const REPORTED_ROUNDS = 16;

/**
 * Erases from this node's disk the data that groups have deleted from their states: namespaces whose pin excludes this
 * region, and the objects of erasures. The state is copied, named snapshots are rewritten without it, and the log is cut
 * and its remaining entries are written again. The records of removed replicas are erased from the log, too.
 *
 * The progress is only kept in memory. After a restart the node repeats the work if a namespace or an erasure still waits
 * for it.
 */
export class DataEraser {
  /** Set when a leader waits for this node to confirm an erasure, perhaps of a group without a replica here. */
  isConfirming = false;
  private readonly states: StateRewriter;
  private readonly purges = new Map<string, Progress>();
  private readonly rounds = new WeakMap<Replica, Progress & { readonly index: LogIndex }>();
  private readonly erased = new WeakMap<Replica, Erased>();
  private losses: readonly RoundLoss[] = [];
  /** The entry behind which each group's log is to be cut. */
  private readonly cuts = new Map<GroupId, LogIndex>();

  constructor(private readonly options: DataEraserOptions) {
    this.states = new StateRewriter(options);
    options.jobs.add({
      name: 'erasure_files',
      // Until then, a replica that has data to erase may not be open yet.
      isDue: options.isOpened,
      work: (pass) => this.eraseAll(pass),
      delaysStop: true,
    });
  }

  /** Whether a log can't be cut, because no snapshot is new enough to be rolled forward afterwards. */
  get awaitsSnapshot(): boolean {
    const { driver, snapshots } = this.options;
    return [...this.cuts].some(
      ([group, to]) => driver.get(group) !== undefined && snapshots.lostByCut(group, to) === undefined,
    );
  }

  /** Returns the completed work, for the node's status. */
  report(): Pick<NodeStatus, 'scrubbed' | 'rounds'> {
    const done = [...this.purges].filter(([, { step }]) => step === 'done');
    return {
      scrubbed: Object.fromEntries(done.map(([key, { givenUp }]) => [key, givenUp])),
      rounds: this.losses,
    };
  }

  /** Returns the completed work for one replica. A replica that is opened again starts from nothing. */
  erasedOf(replica: Replica): Erased {
    return this.erased.get(replica) ?? NOT_ERASED;
  }

  /** See {@link StateRewriter.stop}. */
  stop(): Promise<void> {
    return this.states.stop();
  }

  /** A group that waits or fails doesn't delay the others. */
  private async eraseAll(pass: Pass): Promise<void> {
    const works = [
      ...this.duePurges(pass),
      ...this.dueRounds(pass),
      ...this.dueStrays(),
      ...this.dueLogPurge(),
    ];
    this.isConfirming = false;
    if (works.length === 0) this.cuts.clear();
    for (const work of works) {
      pass.throwIfCancelled();
      await work().catch(pass.tolerate);
    }
  }

  private *duePurges(pass: Pass): Generator<() => Promise<void>> {
    const { directory, driver, region } = this.options;
    const all = begunPurges(directory);
    const keys = new Set(all.map(({ key }) => key));
    for (const key of this.purges.keys()) if (!keys.has(key)) this.purges.delete(key);
    for (const group of new Set(all.map((one) => one.group))) {
      const replica = driver.get(group);
      const ofGroup = all.filter((one) => one.group === group);
      const open = ofGroup.filter(
        (named) => isPurgedIn(region, named, named) && this.purges.get(named.key)?.step !== 'done',
      );
      if (open.length === 0 && replica !== undefined) {
        // Leaders of older releases only read these two numbers.
        const to = lastIndexOf(ofGroup);
        this.erased.set(replica, { ...this.erasedOf(replica), scrubbedTo: to, clearedTo: to });
      }
      const due = open.filter(({ index }) => index <= (replica?.releasable ?? index));
      // Those that have begun share their progress, and complete first.
      const begun = due.filter(({ key }) => this.purges.has(key));
      if (due.length > 0) yield () => this.purge(pass, group, replica, begun.length > 0 ? begun : due);
    }
  }

  private *dueRounds(pass: Pass): Generator<() => Promise<void>> {
    for (const replica of this.options.driver.all()) {
      const round = readErasureRound(replica.store);
      const { erasedTo } = this.erasedOf(replica);
      if (isRoundOpen(round) && erasedTo < round.index && replica.releasable >= round.index)
        yield () => this.erase(pass, replica, round);
    }
  }

  private *dueStrays(): Generator<() => Promise<unknown>> {
    const { snapshots, isGivingUp } = this.options;
    const groups = this.isConfirming && !isGivingUp() ? snapshots.rewriter.strayGroups : [];
    if (groups.length > 0) yield () => snapshots.rewriter.remove([], groups);
  }

  private *dueLogPurge(): Generator<() => Promise<boolean>> {
    const { directory, log, isGivingUp } = this.options;
    const isWaitedFor =
      directory.unsettled().next().done !== true ||
      directory.patterns.purging().length > 0 ||
      this.isConfirming;
    if ((log.holdsForgotten || (log.holdsAside && isWaitedFor)) && !isGivingUp()) yield () => log.purge();
  }

  /** A node without a replica of the group can still have parts of it in its snapshots and backups. */
  private async purge(
    pass: Pass,
    group: GroupId,
    replica: Replica | undefined,
    due: readonly NamedPurge[],
  ): Promise<void> {
    const { backups } = this.options;
    const to = lastIndexOf(due);
    const known = this.purges.get(due[0]?.key ?? '');
    // A replica that was opened in the meantime has other files.
    const progress: Progress =
      known && known.replica === replica ? known : { replica, step: 'copies', givenUp: known?.givenUp ?? [] };
    for (const { key } of due) this.purges.set(key, progress);
    if (progress.step === 'copies') {
      const omissions = due.map(({ ns, index, keepsObjects }): Omission => ({
        ns,
        of: keepsObjects ? 'filters' : 'namespace',
        mayBeIn: (part) => part.group === group && part.index < index,
      }));
      if (replica !== undefined && !(await this.rewriteState(pass, replica, to))) return;
      if (!(await this.removeCopies(pass, group, omissions, progress))) return;
    }
    if (replica !== undefined && !(await this.cutLog(pass, replica, to, progress))) return;
    const leaving = due.filter(({ keepsBackups }) => keepsBackups !== true);
    if (leaving.every(({ ns, index }) => backups?.removeNamespace(group, ns, index) ?? true))
      progress.step = 'done';
    else pass.waitFor(`the backup of group ${group} still has a pinned namespace`);
  }

  /** Backups stay: any client can start an erasure, and must not cause the rewriting of all backups. */
  private async erase(pass: Pass, replica: Replica, round: ErasureRound): Promise<void> {
    const { snapshots, driver, clock } = this.options;
    const { group } = replica;
    const { index, number, since } = round;
    if (driver.get(group) !== replica) return;
    const known = this.rounds.get(replica);
    const progress =
      known?.index === index
        ? known
        : { index, replica, step: 'copies' as Progress['step'], givenUp: [] as GivenUp[] };
    this.rounds.set(replica, progress);
    // The log then only has filters, which are not worth the restore points of other namespaces.
    const isEmpty = since === NOTHING_ERASED;
    if (progress.step === 'copies') {
      if (!(await this.rewriteState(pass, replica, index))) return;
      const queue = queuePages(replica, clock, () => !pass.isCancelled && driver.get(group) === replica);
      const omissions = isEmpty ? [] : await omissionsOf(queue, group, round);
      if (!(await this.removeCopies(pass, group, omissions, progress))) return;
    }
    const keepsLog = isEmpty && (snapshots.trimmableTo(group) ?? index) < index;
    if (!keepsLog && !(await this.cutLog(pass, replica, index, progress))) return;
    this.erased.set(replica, { ...this.erasedOf(replica), erasedTo: index });
    const { givenUp } = progress;
    if (givenUp.length > 0)
      this.losses = [...this.losses, { group, round: number, givenUp }].slice(-REPORTED_ROUNDS);
  }

  /** Comes first: until then, each new checkpoint has the data, and the value files can't be wiped. */
  private async rewriteState(pass: Pass, replica: Replica, to: LogIndex): Promise<boolean> {
    pass.progress = `the state of group ${replica.group}`;
    const { rewriter } = this.options.snapshots;
    return (
      (await rewriter.withRoom(() => this.states.rewriteThrough(replica, to))) ||
      waits(pass, `a dump, a snapshot or a copy still uses the old state of group ${replica.group}`)
    );
  }

  /** Returns whether the derived files, the named snapshots and the value files are free of the data. */
  private async removeCopies(
    pass: Pass,
    group: GroupId,
    omissions: readonly Omission[],
    progress: Progress,
  ): Promise<boolean> {
    const { derived, snapshots } = this.options;
    const namespaces = omissions.map(({ ns }) => ns);
    pass.progress = `the snapshots of group ${group}`;
    if (namespaces.length > 0 && derived !== undefined && !(await derived.purge(namespaces)))
      return waits(pass, `search indexes of group ${group} still have the data`);
    progress.givenUp.push(...(await snapshots.rewriter.remove(omissions, [group])));
    progress.step = 'log';
    return true;
  }

  /** Returns whether the log no longer contains anything that was removed by this entry. */
  private async cutLog(pass: Pass, replica: Replica, to: LogIndex, progress: Progress): Promise<boolean> {
    const { driver, log, snapshots, backups, time, onGivenUp } = this.options;
    const { group } = replica;
    if (progress.step === 'backups') return true;
    pass.progress = `the log of group ${group}`;
    this.cuts.set(group, to);
    if (snapshots.lostByCut(group, to) === undefined)
      return waits(pass, `group ${group} needs a newer snapshot`);
    this.cuts.delete(group);
    if (pass.isCancelled || driver.get(group) !== replica) return false;
    if (to > (log.state(group)?.floorIndex ?? 0) && log.term(group, to) !== undefined) {
      const saved = backups?.saveLog(group, to);
      const lost = snapshots.lostByCut(group, to);
      if (saved === 'waiting') return waits(pass, `the log of group ${group} is being uploaded`);
      if (lost === undefined) return false;
      const givenUp: readonly GivenUp[] =
        saved === 'lost' ? [...lost, { kind: 'backup', group, toMs: time.nowMs() }] : lost;
      givenUp.forEach(onGivenUp);
      progress.givenUp.push(...givenUp);
      // The new state contains these entries and became durable when it was installed.
      log.compact(group, to);
    }
    if (!(await log.purge())) return waits(pass, 'old files of the log are not rewritten yet');
    progress.step = 'backups';
    return true;
  }
}

function waits(pass: Pass, reason: string): false {
  pass.waitFor(reason);
  return false;
}

function lastIndexOf(purges: readonly Purge[]): LogIndex {
  return Math.max(...purges.map(({ index }) => index)) as LogIndex;
}

/** The objects have left the snapshots before the round, but snapshots from the time of an erasure have its filter. */
async function omissionsOf(
  queue: AsyncIterable<readonly PendingErasure[]>,
  group: GroupId,
  { number, index, since }: ErasureRound,
): Promise<readonly Omission[]> {
  const omissions = new Map<string, Pick<Omission, 'ns' | 'of'> & { readonly fromSeq: number }>();
  for await (const page of queue)
    for (const { ns, erasure, isEmpty } of page) {
      if (erasure.phase !== 'files' || erasure.round !== number) continue;
      // An older release has dropped the filter without rewriting the snapshots, so the objects can't be found.
      const isUnknown = erasure.snapshots === undefined && !isEmpty;
      const of = isUnknown ? 'namespace' : 'filters';
      const key = `${of} ${ns}`;
      const fromSeq = Math.min(isUnknown ? since : erasure.id, omissions.get(key)?.fromSeq ?? Infinity);
      omissions.set(key, { ns, of, fromSeq });
    }
  return [...omissions.values()].map(({ ns, of, fromSeq }) => ({
    ns,
    of,
    mayBeIn: (part) => part.group === group && part.index < index && part.commitSeq >= fromSeq,
  }));
}
