import { ReplacedDetail, type CommitSeq, type GroupId, type MemberId, type ScannedObject } from '#contracts';
import { ComparedObject } from '#state-machine';
import type { Arrival, ChangePage, ChangeSource, ObjectScan, PageRequest, WatchFilter } from '#watch';
import { PeerKind } from '../../protocol/peer-kinds';
import { fetchPage } from './fetch-page';
import { HISTORY_LIMITS } from './history-limits';
import {
  type ChangesResponse,
  decodeScanResponse,
  encodeRequest,
  type ScanResponse,
} from './history-messages';
import type { ReplicaClient } from './replica-client';

/** Beyond every position: a request from here returns no changes, only how far the history goes. */
const NO_CHANGES = Number.MAX_SAFE_INTEGER as CommitSeq;
const NOTHING = 0 as CommitSeq;
const FIRST = 1 as CommitSeq;

interface Known {
  position: CommitSeq;
  firstAvailable: CommitSeq;
}

interface Asking {
  readonly key: string;
  readonly request: PageRequest;
  readonly arrivals: Arrival<ChangePage>[];
}

/**
 * The history of namespaces that this node holds no replica of, read from nodes that do. For each watched namespace it
 * stores how far the history is known to go, but no changes.
 */
export class RemoteHistory implements ChangeSource {
  private readonly known = new Map<string, Known>();
  /** Page requests that are queued or sent, by their parameters: equal requests share one response. */
  private readonly asking = new Map<string, Asking>();
  private readonly queue: Asking[] = [];
  private asked = 0;

  constructor(
    private readonly client: ReplicaClient,
    private readonly groupOf: (ns: string) => GroupId,
  ) {}

  knows(ns: string): boolean {
    return this.known.has(ns);
  }

  /** Another node has reported a change at `position`. */
  noteChange(ns: string, position: CommitSeq): void {
    const known = this.known.get(ns);
    if (known !== undefined && position > known.position) known.position = position;
  }

  /** The namespace has no watchers any more. */
  forget(ns: string): void {
    this.known.delete(ns);
  }

  /**
   * Finds out how far the history goes. If a client has seen `seen`, a quorum must confirm it. Rejects if no replica
   * can be reached, or none can tell.
   */
  async open(ns: string, seen: CommitSeq): Promise<void> {
    if (seen <= this.position(ns) && this.known.has(ns)) return;
    const nothing = { ns, from: NO_CHANGES, maxBytes: 0, detail: ReplacedDetail.none };
    await this.page(nothing, { waitMs: 0, seen });
  }

  /** Returns one page once there is a change at or after `from`, or after `waitMs`. Rejects as {@link open} does. */
  async page(
    request: PageRequest,
    { waitMs, seen }: { readonly waitMs: number; readonly seen: CommitSeq },
  ): Promise<ChangesResponse> {
    const page = await fetchPage(this.client, { group: this.groupOf(request.ns), ...request, waitMs, seen });
    this.learn(request.ns, page);
    return page;
  }

  position(ns: string): CommitSeq {
    return this.known.get(ns)?.position ?? NOTHING;
  }

  firstAvailable(ns: string): CommitSeq {
    return this.known.get(ns)?.firstAvailable ?? FIRST;
  }

  changes(request: PageRequest, arrive: Arrival<ChangePage>): undefined {
    const key = `${request.from} ${request.detail} ${request.ns}`;
    const same = this.asking.get(key);
    if (same !== undefined) {
      same.arrivals.push(arrive);
      return;
    }
    const asking = { key, request, arrivals: [arrive] };
    this.asking.set(key, asking);
    this.queue.push(asking);
    this.askNext();
  }

  openScan(ns: string, filter: WatchFilter): ObjectScan {
    const learned = (position: CommitSeq): void => this.noteChange(ns, position);
    return new RemoteScan(this.client, { group: this.groupOf(ns), ns, filter }, learned);
  }

  private askNext(): void {
    while (this.asked < HISTORY_LIMITS.pagesAsked) {
      const asking = this.queue.shift();
      if (asking === undefined) return;
      this.asked++;
      this.page(asking.request, { waitMs: HISTORY_LIMITS.waitMs, seen: NOTHING }).then(
        (page) => this.arrived(asking, page),
        () => this.arrived(asking, undefined),
      );
    }
  }

  private arrived(asking: Asking, page: ChangePage | undefined): void {
    this.asked--;
    this.asking.delete(asking.key);
    this.askNext();
    for (const arrive of asking.arrivals) arrive(page);
  }

  /** Positions never go back: a later response may come from a replica that is behind. */
  learn(ns: string, { position, firstAvailable }: ChangesResponse): void {
    const known = this.known.get(ns);
    if (known === undefined) this.known.set(ns, { position, firstAvailable });
    else {
      if (position > known.position) known.position = position;
      known.firstAvailable = firstAvailable;
    }
  }
}

/** The objects to scan. */
interface Wanted {
  readonly group: GroupId;
  readonly ns: string;
  readonly filter: WatchFilter;
}

/**
 * A scan that another node keeps open for this one. Each page is requested, which limits the rate. The scan depends on
 * the replica that opened it, because another replica would show another moment.
 */
export class RemoteScan implements ObjectScan {
  position = 0 as CommitSeq;
  private id = 0;
  private page = 0;
  private holder: MemberId | undefined;
  private state: 'open' | 'ended' | 'closed' = 'open';

  constructor(
    private readonly client: ReplicaClient,
    private readonly wanted: Wanted,
    private readonly learned: (position: CommitSeq) => void,
  ) {}

  next(maxBytes: number, arrive: Arrival<readonly ScannedObject[]>): readonly ScannedObject[] | undefined {
    if (this.state !== 'open') return [];
    this.ask(maxBytes).then(
      (answer) => {
        this.take(answer);
        arrive(this.matching(answer.rows));
      },
      () => arrive(undefined),
    );
    return undefined;
  }

  close(): void {
    const wasOpen = this.state === 'open';
    this.state = 'closed';
    if (wasOpen) this.sendClose();
  }

  private async ask(maxBytes: number): Promise<ScanResponse> {
    const question = encodeRequest({ ...this.wanted, scan: this.id, page: this.page, maxBytes });
    const { answerTimeoutMs, scanAttempts } = HISTORY_LIMITS;
    const { holder } = this;
    if (holder === undefined) {
      const { by, answer } = await this.client.ask(
        this.wanted.group,
        PeerKind.scan,
        question,
        answerTimeoutMs,
      );
      this.holder = by;
      return decodeScanResponse(answer);
    }
    for (let attempt = 1; ; attempt++) {
      try {
        return decodeScanResponse(await this.client.askOne(holder, PeerKind.scan, question, answerTimeoutMs));
      } catch (error) {
        if (attempt >= scanAttempts || this.state === 'closed') throw error;
      }
    }
  }

  /** Whether the other node has sent its last page. */
  get exhausted(): boolean {
    return this.state !== 'open';
  }

  /** Nodes of early releases don't evaluate `where`. */
  private matching(rows: readonly ScannedObject[]): readonly ScannedObject[] {
    const { where } = this.wanted.filter;
    return where === undefined
      ? rows
      : rows.filter(({ json }) => new ComparedObject(json, where).meets(where));
  }

  private take({ scan, position, rows }: ScanResponse): void {
    this.id = scan;
    this.position = position;
    this.page++;
    this.learned(position);
    // The scan was closed while its first page was on its way: only now does it have an id to close.
    if (this.state === 'closed') this.sendClose();
    else if (rows.length === 0) this.state = 'ended';
  }

  /** Only an optimization: the other node closes idle scans anyway. */
  private sendClose(): void {
    if (this.holder === undefined || this.id === 0) return;
    const question = encodeRequest({ ...this.wanted, scan: this.id, page: -1, maxBytes: 0 });
    this.client
      .askOne(this.holder, PeerKind.scan, question, HISTORY_LIMITS.answerTimeoutMs)
      .catch(() => undefined);
  }
}
