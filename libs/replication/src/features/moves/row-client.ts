import { type GroupId, type MemberId, StateError } from '#contracts';
import type { Digest } from '#state-machine';
import type { Directory } from '../../cluster/directory';
import { moved } from '../../errors';
import { unseal } from '../../group/catch-up/chunk';
import { type Download, type Downloads, isLinkFailure } from '../../group/catch-up/downloads';
import type { Driver } from '../../group/driver';
import type { Clock, Network } from '../../ports';
import { PeerKind } from '../../protocol/peer-kinds';
import { needsFreeze } from './row-copies';
import { decodeRowResponse, encodeRowRequest, type RowRequest, type RowResponse } from './row-request';
import type { RowServer } from './row-server';

export interface RowClientOptions {
  readonly member: MemberId;
  readonly driver: Driver;
  readonly directory: Directory;
  readonly network: Network;
  readonly downloads: Downloads;
  readonly rows: RowServer;
  readonly clock: Clock;
  readonly digest: Digest;
}

/** Time for a replica to apply the freeze. */
const REFUSED_MS = 10_000;
const SHORT_WAIT_MS = 1_000;
const ASK_AGAIN_MS = 20;
const RETRIES = 2;

/** Fetches the pages of one copy from the replicas of the group that the namespace leaves. */
export class RowClient {
  /** The replica that has served the previous page. Unless the copy is frozen, only that one has the touched rows. */
  private source: MemberId | undefined;
  private download: Download | undefined;
  private readonly begunMs: number;

  constructor(
    private readonly options: RowClientOptions,
    private readonly earlierSources: readonly MemberId[],
    private readonly isWanted: () => boolean,
  ) {
    this.begunMs = options.clock.monotonicMs();
  }

  get triedSources(): readonly MemberId[] {
    const { source, earlierSources } = this;
    return source === undefined
      ? earlierSources
      : [...earlierSources.filter((other) => other !== source), source];
  }

  /** Until {@link close}, each request must follow the previous page. Rejects if no replica serves it. */
  async page(request: RowRequest): Promise<RowResponse> {
    const { clock } = this.options;
    const startMs = clock.monotonicMs();
    for (;;) {
      const errors: StateError[] = [];
      for (const holder of this.holdersFor(request)) {
        try {
          const response = await this.pageOf(holder, request);
          this.source = holder;
          return response;
        } catch (error) {
          this.close();
          if (!(error instanceof StateError)) throw error;
          errors.push(error);
        }
      }
      const final = errors.find(needsFreeze);
      if (final !== undefined) throw final;
      const isOverdue = clock.monotonicMs() - startMs >= this.patienceMs(request, errors, startMs);
      if (isOverdue || !this.isWanted()) throw moved();
      await new Promise<void>((resolve) => clock.after(ASK_AGAIN_MS, resolve));
    }
  }

  close(): void {
    this.download?.close();
    this.download = undefined;
  }

  /** Returns how long a page that was first requested at `startMs` is worth waiting for. */
  private patienceMs({ group, stage }: RowRequest, errors: readonly StateError[], startMs: number): number {
    const { resumeMs } = this.options.downloads;
    if (this.source === undefined && stage === 'ahead') {
      // Such a replica has yet to apply the document of the move.
      return errors.some(({ code }) => code === 'region_not_allowed') ? SHORT_WAIT_MS : 0;
    }
    if (!errors.every(isLinkFailure)) return REFUSED_MS;
    // Writes wait during the last round.
    if (stage === 'last') return SHORT_WAIT_MS;
    if (this.connectedHolders(group).every((holder) => holder === this.source)) return resumeMs;
    // Starting over at another replica costs about the time that the copy has taken.
    return Math.min(resumeMs, Math.max(SHORT_WAIT_MS, startMs - this.begunMs));
  }

  private holdersFor({ group, stage }: RowRequest): Iterable<MemberId> {
    const { source } = this;
    if (source === undefined) return this.connectedHolders(group);
    const known = this.reaches(source) ? [source] : [];
    return stage === 'frozen' ? new Set([...known, ...this.connectedHolders(group)]) : known;
  }

  /** This node comes first, and the sources of failed attempts last. */
  private connectedHolders(group: GroupId): readonly MemberId[] {
    const { directory, member, driver } = this.options;
    const own = driver.get(group) === undefined ? [] : [member];
    const voters = directory.groups.get(group)?.voters ?? [];
    return [...own, ...voters.filter((voter) => voter !== member && this.reaches(voter))].sort(
      (left, right) => this.earlierSources.indexOf(left) - this.earlierSources.indexOf(right),
    );
  }

  private reaches(holder: MemberId): boolean {
    return holder === this.options.member || this.options.network.connected(holder);
  }

  private async pageOf(from: MemberId, request: RowRequest): Promise<RowResponse> {
    const { member, rows, downloads, network, digest, clock } = this.options;
    if (this.download?.job.from !== from) this.close();
    if (from === member) {
      await new Promise<void>((resolve) => clock.soon(resolve));
      return rows.page(member, request);
    }
    this.download ??= downloads.open({
      from,
      kind: PeerKind.namespaceRows,
      // Outside a download, a repeated first request would begin the record of touched rows again.
      retries: (failures) =>
        this.download?.hasRanges === true && failures <= RETRIES && network.connected(from),
    });
    return decodeRowResponse(unseal(await this.download.page(encodeRowRequest(request)), digest));
  }
}
