import type { HistoryCutoff } from '#contracts';
import { isCutOff, type NamespaceRow, nextTrimmed, readNamespace } from '#state-machine';
import type { NodeContext } from '../../cluster/node-context';
import type { Replica } from '../../group/replica';
import type { Reviewer } from '../reviews/group-review';
import { Deadlines } from './deadlines';
import { isSameLimit, type RetentionLimit, type RetentionLimits } from './retention-limits';

export interface GroupRetentionOptions extends Pick<NodeContext, 'clock' | 'writer'> {
  readonly replica: Replica;
  readonly limits: RetentionLimits;
  readonly reviewAgain: (name: string) => void;
}

const STEP = { retentionBytes: Number.MAX_SAFE_INTEGER, limit: 256, limitBytes: 4_194_304 } as const;
/** Trims that share a sync of the log. */
const CONCURRENT_TRIMS = 16;
/** The steps of one namespace before others get their turn. */
const STEPS_PER_TURN = 256;
const PROPOSAL_TIMEOUT_MS = 10_000;

/**
 * Gives each namespace of a group its own retention, during one term of a leader. The group compacts by the longest one.
 * This class trims the namespaces with a shorter one.
 */
export class GroupRetention implements Reviewer {
  /** For each such namespace with history, the position and the time of the group at which its oldest change is due. */
  private readonly dueSeqs = new Deadlines();
  private readonly dueTimes = new Deadlines();
  private reviewedWith: RetentionLimit;
  private hasSettings = false;

  constructor(private readonly options: GroupRetentionOptions) {
    this.reviewedWith = options.limits.ofGroup(options.replica.group);
  }

  /** `undefined` until this leader has the settings of all namespaces that earlier leaders have moved in. */
  get longest(): RetentionLimit | undefined {
    const { limits, replica } = this.options;
    return this.hasSettings ? limits.ofGroup(replica.group) : undefined;
  }

  review(ns: string, row: NamespaceRow | undefined): void {
    const { limits, replica } = this.options;
    const own = limits.ofNamespace(ns);
    const isShorter = row !== undefined && !isSameLimit(own, this.reviewedWith);
    const oldest = isShorter ? nextTrimmed(replica.store, row) : undefined;
    if (oldest === undefined) {
      this.dueSeqs.delete(ns);
      this.dueTimes.delete(ns);
    } else {
      this.dueSeqs.set(ns, oldest.seq + own.retentionCommits);
      this.dueTimes.set(ns, oldest.tsMs + own.retentionMs);
    }
  }

  async trimDue(): Promise<void> {
    const { limits, replica, writer, reviewAgain } = this.options;
    const due = this.dueNames();
    // An outdated directory could lack a longer retention.
    if (!this.hasSettings || due.length > 0) await writer.refreshed();
    this.hasSettings = true;
    const longest = limits.ofGroup(replica.group);
    if (!isSameLimit(longest, this.reviewedWith)) reviewAgain('*');
    this.reviewedWith = longest;
    if (!limits.areByNamespace) return;
    for (let from = 0; from < due.length; from += CONCURRENT_TRIMS)
      await Promise.all(due.slice(from, from + CONCURRENT_TRIMS).map((ns) => this.trim(ns)));
  }

  private async trim(ns: string): Promise<void> {
    const { replica, clock } = this.options;
    const endSeq = replica.commitSeq;
    let previousSeq = 0;
    for (let step = 0; step < STEPS_PER_TURN && replica.proposals.accepts(ns); step++) {
      const row = readNamespace(replica.store, ns);
      const oldest = row && nextTrimmed(replica.store, row);
      const cutoff = this.cutoffOf(ns);
      if (oldest === undefined || oldest.seq > endSeq || !isCutOff(oldest, cutoff)) return;
      // A rewind or the repair of runs still needs this commit.
      if (oldest.seq === previousSeq) return;
      previousSeq = oldest.seq;
      const deadlineMs = clock.monotonicMs() + PROPOSAL_TIMEOUT_MS;
      await replica.proposals.submit({ command: { kind: 'trim', ns, cutoff, ...STEP }, deadlineMs });
    }
  }

  private cutoffOf(ns: string): HistoryCutoff {
    const { limits, replica } = this.options;
    const { retentionMs, retentionCommits } = limits.ofNamespace(ns);
    return {
      beforeMs: Math.max(0, replica.time.nowMs() - retentionMs),
      throughSeq: Math.max(0, replica.commitSeq - retentionCommits),
    };
  }

  private dueNames(): readonly string[] {
    const { commitSeq, time } = this.options.replica;
    return [...new Set([...this.dueSeqs.before(commitSeq + 1), ...this.dueTimes.before(time.nowMs())])];
  }
}
