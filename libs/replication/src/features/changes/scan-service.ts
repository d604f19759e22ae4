import { StateError, type GroupId, type MemberId } from '#contracts';
import { type ObjectScan, openScan, type StateReader } from '#state-machine';
import type { Clock, Random } from '../../ports';
import type { Replica } from '../../group/replica';
import { decodeScanRequest, encodeScanResponse, type ScanRequest } from './history-messages';
import { refuseScanDuringRewind } from './rewound-scans';
import { HISTORY_LIMITS } from './history-limits';
import type { ReplicaFor } from './local-history';

export interface ScanServiceOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly replica: ReplicaFor;
}

interface Open {
  readonly group: GroupId;
  readonly to: MemberId;
  readonly scan: ObjectScan;
  readonly replica: Replica;
  /** The scanned state. Its store is closed once an installed snapshot has replaced it. */
  readonly store: StateReader;
  page: number;
  /** The page sent most recently, in case the connection broke before it arrived. */
  last: Promise<Uint8Array>;
  usedMs: number;
}

const NOTHING = Promise.resolve(new Uint8Array(0));
/** Range of the first scan number, so that numbers from before a restart are unlikely to be reused. */
const FIRST_SCANS = 0x4000_0000;

/** Scans of the state that this node keeps open for other nodes, which request them page by page. */
export class ScanService {
  private readonly open = new Map<number, Open>();
  private nextScan: number;
  private cancelSweep: (() => void) | undefined;

  constructor(private readonly options: ScanServiceOptions) {
    this.nextScan = 1 + options.random.below(FIRST_SCANS);
  }

  /** Rejects with `conflict` if the scan is closed, and with `overloaded` if too many are open. */
  async serve(from: MemberId, body: Uint8Array): Promise<Uint8Array> {
    const question = decodeScanRequest(body);
    if (question.scan === 0) return this.begin(from, question);
    const open = this.open.get(question.scan);
    if (open === undefined || open.to !== from || open.group !== question.group) throw scanClosed();
    if (question.page < 0) {
      this.end(question.scan);
      return NOTHING;
    }
    open.usedMs = this.options.clock.monotonicMs();
    if (question.page === open.page) return open.last;
    if (question.page !== open.page + 1) throw scanClosed();
    if (open.replica.store !== open.store) {
      this.end(question.scan);
      throw scanClosed();
    }
    open.page = question.page;
    return this.next(question.scan, open, question.maxBytes);
  }

  /** Closes the scans of a group whose replica is being removed. */
  endGroup(group: GroupId): void {
    for (const [id, open] of this.open) if (open.group === group) this.end(id);
  }

  stop(): void {
    for (const id of [...this.open.keys()]) this.end(id);
  }

  private begin(to: MemberId, { group, ns, filter, maxBytes }: ScanRequest): Promise<Uint8Array> {
    if (this.open.size >= HISTORY_LIMITS.openScans) {
      throw new StateError('overloaded', 'Too many scans are open on the node that holds the namespace.', {
        retry_after: 1,
      });
    }
    const { clock, replica } = this.options;
    const scanned = replica(to, group, ns);
    refuseScanDuringRewind(scanned, ns);
    const { store } = scanned;
    const scan = openScan(store, ns, filter);
    const open: Open = {
      group,
      to,
      scan,
      replica: scanned,
      store,
      page: 0,
      last: NOTHING,
      usedMs: clock.monotonicMs(),
    };
    const id = this.nextScan++;
    this.open.set(id, open);
    this.cancelSweep ??= clock.after(HISTORY_LIMITS.scanIdleMs / 2, this.sweep);
    return this.next(id, open, maxBytes);
  }

  private next(id: number, open: Open, maxBytes: number): Promise<Uint8Array> {
    open.last = this.read(id, open, Math.min(maxBytes, HISTORY_LIMITS.pageBytes));
    return open.last;
  }

  /**
   * An empty page means the end of the scan. So if few objects match, one page takes several turns of the event loop.
   */
  private async read(id: number, { scan, replica, store }: Open, maxBytes: number): Promise<Uint8Array> {
    let rows = scan.next(maxBytes);
    while (rows.length === 0 && !scan.exhausted) {
      await new Promise<void>((resolve) => this.options.clock.soon(resolve));
      if (!this.open.has(id) || replica.store !== store) throw scanClosed();
      rows = scan.next(maxBytes);
    }
    return encodeScanResponse({ scan: id, position: scan.position, rows });
  }

  private end(id: number): void {
    this.open.get(id)?.scan.close();
    this.open.delete(id);
    if (this.open.size > 0) return;
    this.cancelSweep?.();
    this.cancelSweep = undefined;
  }

  private readonly sweep = (): void => {
    const { clock } = this.options;
    this.cancelSweep = clock.after(HISTORY_LIMITS.scanIdleMs / 2, this.sweep);
    const idleSinceMs = clock.monotonicMs() - HISTORY_LIMITS.scanIdleMs;
    for (const [id, { usedMs }] of this.open) if (usedMs < idleSinceMs) this.end(id);
  };
}

function scanClosed(): StateError {
  return new StateError('conflict', 'The scan was closed; start it again.');
}
