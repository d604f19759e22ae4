import {
  type Command,
  type CommandOutcome,
  type GroupId,
  type MemberId,
  type RowPlace,
  type Term,
} from '#contracts';
import { firstRowFrom, isIndependentPage, readBack, readNamespace, type StateReader } from '#state-machine';
import { moved, unlessRejected } from '../../errors';
import type { Replica } from '../../group/replica';
import { submitStep } from '../../jobs/steps';
import { DOWNLOADS_LEVEL } from '../../protocol/levels';
import { PageImports } from './page-imports';
import { RowClient, type RowClientOptions } from './row-client';
import { followingRequest, type RowRequest, type RowStage } from './row-request';

/** The namespace to copy, its source and its target. */
export interface CopyJob {
  readonly ns: string;
  /** The group that the namespace leaves. */
  readonly group: GroupId;
  readonly generation: number;
  readonly target: Replica;
  /**
   * The term in which this node leads the target during the whole copy. In another term, another leader may have added
   * or removed rows there, and the copy would be incomplete.
   */
  readonly term: Term;
  /** The time of the old group's log. The target's must reach it, even if no history with that time is left to copy. */
  readonly timeMs: number;
  /** The replicas that earlier attempts have copied from, the latest last. */
  readonly triedSources: readonly MemberId[];
  /** Whether the documents still ask for this move: an operator may cancel it. */
  readonly isWanted: () => boolean;
}

/**
 * Rounds of touched rows continue until so few are left that the freeze is short, or up to the maximum number of
 * rounds.
 */
const FEW_ROWS = 1_000;
const MOST_ROUNDS = 10;
/** Maximum number of rows that one command removes, so that applying it never blocks for long. */
const ROWS_PER_DROP = 512;

/**
 * Copies the rows of a namespace into another group, through that group's log. Every page is read back from the
 * target's state, and its digest is compared with that of the page that was sent.
 *
 * While clients write to the namespace, {@link ahead} copies all of it and then, round by round, the rows written in
 * the meantime. Once it is frozen, {@link rest} copies the few rows that are left. If that is impossible,
 * {@link frozen} copies everything during the freeze.
 */
export class NamespaceCopy {
  private readonly client: RowClient;
  private attempt = 0;
  private round = 0;

  constructor(
    private readonly options: RowClientOptions,
    private readonly job: CopyJob,
  ) {
    this.client = new RowClient(options, job.triedSources, () => this.mayContinue);
  }

  /** The state that receives the rows. */
  get store(): StateReader {
    return this.job.target.store;
  }

  /** Those of the job, and the source of this copy. */
  get triedSources(): readonly MemberId[] {
    return this.client.triedSources;
  }

  /** Resolves once few rows are left to copy. Rejects if no replica can serve such a copy. */
  async ahead(): Promise<void> {
    this.attempt = this.job.target.applied;
    let waiting = await this.copyPages('ahead');
    for (let rounds = 0; waiting > FEW_ROWS && rounds < MOST_ROUNDS; rounds++)
      waiting = await this.copyPages('touched');
  }

  /** Copies the rows that {@link ahead} has left. The namespace must be frozen. */
  async rest(): Promise<void> {
    await this.copyPages('last');
  }

  /** Copies all rows of a frozen namespace into a group that has none of them. */
  async frozen(): Promise<void> {
    await this.copyPages('frozen');
  }

  /** Records in the target that it has all rows. */
  async markLoaded(): Promise<void> {
    const { ns, generation } = this.job;
    // Older replicas wouldn't store the mark.
    if (this.options.directory.commandLevel < DOWNLOADS_LEVEL) return;
    // Any import would create a namespace that has no rows.
    if (readNamespace(this.store, ns) !== undefined)
      await this.propose({ kind: 'import', ns, generation, rows: new Uint8Array(0) });
  }

  /** Proposes a command in the target group, but only in the term of the copy. */
  async propose(command: Command): Promise<Extract<CommandOutcome, { kind: 'done' }>> {
    const { clock } = this.options;
    const { target, timeMs } = this.job;
    this.refuseEnded();
    return unlessRejected(await submitStep(clock, target, { command, minTimeMs: timeMs }));
  }

  /** Throws if the move was cancelled, or the term of the copy is over. */
  refuseEnded(): void {
    if (!this.mayContinue) throw moved();
  }

  private get mayContinue(): boolean {
    const { target, term, isWanted } = this.job;
    return target.isLeader && target.status().term === term && isWanted();
  }

  /** Copies all pages of a stage, or of its next round. Returns the number of rows that were touched in the meantime. */
  private async copyPages(stage: RowStage): Promise<number> {
    if (stage === 'touched' || stage === 'last') this.round += 1;
    const { group, ns, generation } = this.job;
    const { attempt, round } = this;
    const imports = new PageImports(this.options.downloads.newWindow(), (rows) => this.importRows(rows));
    let request: RowRequest = { group, ns, generation, attempt, round, stage, given: 0, after: undefined };
    try {
      for (;;) {
        const page = await this.client.page(request);
        const isAlone = !isIndependentPage(request.after, page.next);
        if (isAlone) await imports.complete();
        await imports.start(page.rows);
        if (isAlone) await imports.complete();
        const following = followingRequest(request, page);
        if (following === undefined) return page.waiting;
        request = following;
      }
    } finally {
      this.client.close();
      await imports.settle();
    }
  }

  private async importRows(rows: Uint8Array): Promise<void> {
    const { target, ns, generation, group } = this.job;
    const { digest } = this.options;
    await this.propose({ kind: 'import', ns, generation, rows });
    if (digest(readBack(target.store, ns, rows)) !== digest(rows)) {
      throw new Error(
        `the copy of a namespace from group ${group} to group ${target.group} has different rows`,
      );
    }
  }
}

/**
 * Removes all rows of a namespace, page by page. Each page starts at the first remaining row. If it started at the
 * beginning, every replica would skip all removed rows again for each page, which takes quadratic time.
 */
export async function dropRows(group: Pick<NamespaceCopy, 'propose' | 'store'>, ns: string): Promise<void> {
  let from: RowPlace | undefined;
  for (;;) {
    const place = from === undefined ? {} : { from };
    const outcome = await group.propose({ kind: 'dropNamespace', ns, limit: ROWS_PER_DROP, ...place });
    if (outcome.results.length === 0) return;
    from = firstRowFrom(group.store, ns, from);
  }
}
