import { type MemberId, StateError } from '#contracts';
import type { Digest } from '#state-machine';
import type { Directory } from '../../cluster/directory';
import { moved } from '../../errors';
import { unseal } from '../../group/catch-up/chunk';
import { type Download, type Downloads, isLinkFailure } from '../../group/catch-up/downloads';
import type { Driver } from '../../group/driver';
import type { Clock, Network } from '../../ports';
import { PeerKind } from '../../protocol/peer-kinds';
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
const ASK_AGAIN_MS = 20;
const RETRIES = 2;

/** Fetches the pages of one copy from the replicas of the group that the namespace leaves. */
export class RowClient {
  /** The replica that has served the previous page. Unless the copy is frozen, only that one has the touched rows. */
  private source: MemberId | undefined;
  private download: Download | undefined;

  constructor(
    private readonly options: RowClientOptions,
    private readonly isWanted: () => boolean,
  ) {}

  /** Until {@link close}, each request must follow the previous page. Rejects with `moved` if no replica serves it. */
  async page(request: RowRequest): Promise<RowResponse> {
    const { network, clock, member, downloads } = this.options;
    const startMs = clock.monotonicMs();
    for (;;) {
      let isRefused = false;
      for (const holder of this.holdersFor(request)) {
        if (holder !== member && !network.connected(holder)) continue;
        try {
          const response = await this.pageOf(holder, request);
          this.source = holder;
          return response;
        } catch (error) {
          this.close();
          if (!(error instanceof StateError)) throw error;
          isRefused ||= !isLinkFailure(error);
        }
      }
      // Writes wait during the last round, and another replica can serve the frozen namespace.
      const waitMs = isRefused || request.stage === 'last' ? REFUSED_MS : downloads.resumeMs;
      if (this.source === undefined && request.stage === 'ahead') throw moved();
      if (!this.isWanted() || clock.monotonicMs() - startMs >= waitMs) throw moved();
      await new Promise<void>((resolve) => clock.after(ASK_AGAIN_MS, resolve));
    }
  }

  close(): void {
    this.download?.close();
    this.download = undefined;
  }

  private holdersFor({ group, stage }: RowRequest): Iterable<MemberId> {
    const { directory, member, driver } = this.options;
    const known = this.source === undefined ? [] : [this.source];
    if (known.length > 0 && stage !== 'frozen') return known;
    const own = driver.get(group) === undefined ? [] : [member];
    const voters = directory.groups.get(group)?.voters ?? [];
    return new Set([...known, ...own, ...voters.filter((voter) => voter !== member)]);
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
