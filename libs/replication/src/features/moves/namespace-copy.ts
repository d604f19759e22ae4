import {
  type Command,
  type CommandOutcome,
  type GroupId,
  type MemberId,
  type RowPlace,
  StateError,
  type Term,
} from '#contracts';
import { type Digest, readBack, type StateReader } from '#state-machine';
import type { Directory } from '../../cluster/directory';
import { moved } from '../../errors';
import { unseal } from '../../group/catch-up/chunk';
import type { Driver } from '../../group/driver';
import type { Replica } from '../../group/replica';
import type { Clock, Network } from '../../ports';
import { PeerKind } from '../../protocol/peer-kinds';
import {
  decodeRowResponse,
  encodeRowRequest,
  type RowRequest,
  type RowResponse,
  type RowStage,
} from './row-request';
import type { RowServer } from './row-server';

export interface NamespaceCopyOptions {
  readonly member: MemberId;
  readonly driver: Driver;
  readonly directory: Directory;
  readonly network: Network;
  readonly rows: RowServer;
  readonly clock: Clock;
  readonly digest: Digest;
}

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
  /** Whether the documents still ask for this move: an operator may cancel it. */
  readonly isWanted: () => boolean;
}

const STEP_TIMEOUT_MS = 10_000;
const ASK_AGAIN_MS = 20;
/**
 * Rounds of touched rows continue until so few are left that the freeze is short, or up to the maximum number of
 * rounds.
 */
const FEW_ROWS = 1_000;
const MOST_ROUNDS = 10;

/**
 * Copies the rows of a namespace into another group, through that group's log. Every page is read back from the
 * target's state, and its digest is compared with that of the page that was sent.
 *
 * While clients write to the namespace, {@link ahead} copies all of it and then, round by round, the rows written in
 * the meantime. Once it is frozen, {@link rest} copies the few rows that are left. If that is impossible,
 * {@link frozen} copies everything during the freeze.
 */
export class NamespaceCopy {
  /** The replica that records the touched rows. */
  private source: MemberId | undefined;
  private attempt = 0;
  private round = 0;

  constructor(
    private readonly options: NamespaceCopyOptions,
    private readonly job: CopyJob,
  ) {}

  /** The state that receives the rows. */
  get store(): StateReader {
    return this.job.target.store;
  }

  /** Resolves once few rows are left to copy. Rejects if no replica can serve such a copy. */
  async ahead(): Promise<void> {
    this.attempt = this.job.target.applied;
    let after: RowPlace | undefined;
    let answer: RowResponse;
    do {
      answer = await this.askSource({ stage: 'ahead', after });
      await this.take(answer.rows);
      after = answer.next;
    } while (after !== undefined);
    for (let rounds = 0; answer.waiting > FEW_ROWS && rounds < MOST_ROUNDS; rounds++) {
      answer = await this.takeRound('touched');
    }
  }

  /** Copies the rows that {@link ahead} has left. The namespace must be frozen. */
  async rest(): Promise<void> {
    await this.takeRound('last');
  }

  /** Copies all rows of a frozen namespace into a group that has none of them. */
  async frozen(): Promise<void> {
    let after: RowPlace | undefined;
    let answer: RowResponse;
    do {
      answer = await this.ask(this.request({ stage: 'frozen', after }), undefined);
      await this.take(answer.rows);
      after = answer.next;
    } while (after !== undefined);
  }

  /** Proposes a command in the target group, but only in the term of the copy. */
  async propose(command: Command): Promise<Extract<CommandOutcome, { kind: 'done' }>> {
    const { clock } = this.options;
    const { target, term, timeMs, isWanted } = this.job;
    if (!target.isLeader || target.status().term !== term || !isWanted()) throw moved();
    const deadlineMs = clock.monotonicMs() + STEP_TIMEOUT_MS;
    const outcome = await target.proposals.submit({ command, deadlineMs, minTimeMs: timeMs });
    if (outcome.kind === 'done') return outcome;
    throw new StateError(outcome.code, outcome.detail, outcome.extras);
  }

  private async takeRound(stage: 'touched' | 'last'): Promise<RowResponse> {
    this.round += 1;
    let given = 0;
    let answer: RowResponse;
    do {
      answer = await this.askSource({ stage, given });
      await this.take(answer.rows);
      given = answer.given;
    } while (given > 0);
    return answer;
  }

  private async take(rows: Uint8Array): Promise<void> {
    if (rows.length === 0) return;
    const { target, ns, generation, group } = this.job;
    const { digest } = this.options;
    await this.propose({ kind: 'import', ns, generation, rows });
    if (digest(readBack(target.store, ns, rows)) !== digest(rows)) {
      throw new Error(
        `the copy of a namespace from group ${group} to group ${target.group} has different rows`,
      );
    }
  }

  private request(part: {
    readonly stage: RowStage;
    readonly after?: RowPlace;
    readonly given?: number;
  }): RowRequest {
    const { group, ns, generation } = this.job;
    const { attempt, round } = this;
    return {
      group,
      ns,
      generation,
      attempt,
      round,
      given: part.given ?? 0,
      after: part.after,
      stage: part.stage,
    };
  }

  /** The replica that serves the first page also has to serve all the others. */
  private async askSource(part: Parameters<NamespaceCopy['request']>[0]): Promise<RowResponse> {
    const isFirst = part.stage === 'ahead' && part.after === undefined;
    return this.ask(this.request(part), isFirst ? undefined : this.source, isFirst);
  }

  /** Sends a request to the replicas of the group that the namespace leaves, or just to `only`, until one responds. */
  private async ask(request: RowRequest, only: MemberId | undefined, once = false): Promise<RowResponse> {
    const { directory, network, clock, rows, member, driver } = this.options;
    const deadlineMs = clock.monotonicMs() + STEP_TIMEOUT_MS;
    for (;;) {
      const isHere = driver.get(request.group) !== undefined;
      const voters = directory.groups.get(request.group)?.voters ?? [];
      const holders = [...(isHere ? [member] : []), ...voters.filter((one) => one !== member)];
      for (const holder of only === undefined ? holders : [only]) {
        if (holder !== member && !network.connected(holder)) continue;
        try {
          const answer = holder === member ? rows.page(member, request) : await this.askPeer(holder, request);
          this.source = holder;
          return answer;
        } catch (error) {
          // This replica is behind or can't be reached: try the next one.
          if (!(error instanceof StateError)) throw error;
        }
      }
      if (once || clock.monotonicMs() >= deadlineMs) throw moved();
      await new Promise<void>((resolve) => clock.after(ASK_AGAIN_MS, resolve));
    }
  }

  private async askPeer(holder: MemberId, request: RowRequest): Promise<RowResponse> {
    const { network, digest } = this.options;
    const answer = await network.request(holder, PeerKind.namespaceRows, encodeRowRequest(request), {
      timeoutMs: STEP_TIMEOUT_MS,
      lane: 'bulk',
    });
    return decodeRowResponse(unseal(answer, digest));
  }
}
