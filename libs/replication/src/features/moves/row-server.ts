import { type GroupId, type MemberId, StateError } from '#contracts';
import { type Digest, exportRows } from '#state-machine';
import type { Directory } from '../../cluster/directory';
import type { RegionPolicy } from '../../cluster/region-policy';
import { moved } from '../../errors';
import { seal } from '../../group/catch-up/chunk';
import type { PageSource } from '../../group/catch-up/download-server';
import type { Replica } from '../../group/replica';
import type { Clock } from '../../ports';
import { LIVE_MOVES_LEVEL } from '../../protocol/levels';
import { ROW_PAGE_BYTES, RowCopies } from './row-copies';
import {
  decodeRowRequest,
  encodeRowResponse,
  followingRequest,
  type RowRequest,
  type RowResponse,
} from './row-request';

export interface RowServerOptions {
  readonly directory: Pick<Directory, 'namespaces' | 'commandLevel'>;
  readonly regionPolicy: RegionPolicy;
  readonly digest: Digest;
  readonly clock: Clock;
  readonly replica: (group: GroupId) => Replica | undefined;
}

/** Serves the rows of a namespace that leaves a group of this node. */
export class RowServer {
  private readonly copies: RowCopies;

  constructor(private readonly options: RowServerOptions) {
    this.copies = new RowCopies(options.clock);
  }

  /** Serves a single page to another node. */
  serve(from: MemberId, body: Uint8Array): Uint8Array {
    return seal(encodeRowResponse(this.pageForPeer(from, decodeRowRequest(body))), this.options.digest);
  }

  /** Serves the requested page, and the following ones of its stage or round. */
  download(from: MemberId, body: Uint8Array): PageSource {
    return { pages: this.pagesFrom(from, decodeRowRequest(body)) };
  }

  /** Throws if the namespace is not in the requested stage in the group, or not yet. */
  page(from: MemberId, request: RowRequest): RowResponse {
    const page = this.rowsOf(from, request);
    // Replicas of older releases would import pieces of a value as rows of their own.
    if (page.next?.from !== undefined && this.options.directory.commandLevel < LIVE_MOVES_LEVEL)
      throw moved();
    return page;
  }

  private *pagesFrom(from: MemberId, first: RowRequest): Generator<Uint8Array, void> {
    for (let request: RowRequest | undefined = first; request !== undefined;) {
      const page = this.pageForPeer(from, request);
      yield seal(encodeRowResponse(page), this.options.digest);
      request = followingRequest(request, page);
    }
  }

  /** The node must be one that may hold the namespace's new group. */
  private pageForPeer(from: MemberId, request: RowRequest): RowResponse {
    const { directory, regionPolicy } = this.options;
    const to = directory.namespaces.get(request.ns)?.movingTo;
    if (to === undefined || !regionPolicy.allows(to, from))
      throw new StateError('region_not_allowed', 'The namespace is not being moved to this node.');
    return this.page(from, request);
  }

  private rowsOf(from: MemberId, request: RowRequest): RowResponse {
    const { group, ns, generation, stage, after } = request;
    const replica = this.options.replica(group);
    if (replica === undefined) throw moved();
    if (stage !== 'frozen') return this.copies.page(from, replica, request);
    const ownership = replica.ownership.get(ns);
    const isFinal = ownership?.state === 'frozen' || ownership?.state === 'released';
    if (!isFinal || ownership.generation !== generation) throw moved();
    const page = exportRows(replica.store, ns, after, ROW_PAGE_BYTES);
    return { ...page, commitSeq: replica.commitSeq, waiting: 0, given: 0 };
  }
}
