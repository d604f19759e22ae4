import { StateError, type GroupId, type MemberId } from '#contracts';
import type { Digest } from '#state-machine';
import type { Clock } from '../../ports';
import type { Replica } from '../replica';
import { decodeChunkRequest, encodeChunk, seal, splitRows, type ChunkRequest, type Row } from './chunk';
import type { PageSource } from './download-server';

export interface SnapshotSenderOptions {
  readonly clock: Clock;
  readonly digest: Digest;
  readonly replica: (group: GroupId) => Replica | undefined;
  /** Whether a node may receive the data of the group. */
  readonly mayHave: (group: GroupId, member: MemberId) => boolean;
  readonly chunkBytes: number;
  /** A transfer without a request for this long is closed, and the core probes the follower again. */
  readonly idleMs: number;
}

interface Transfer {
  readonly id: number;
  readonly group: GroupId;
  readonly to: MemberId;
  readonly rows: Iterator<Row>;
  lastKey: Uint8Array | undefined;
  rowCount: number;
  sequence: number;
  /** The chunk sent most recently, in case the connection broke before it arrived. */
  last: Uint8Array;
  isComplete: boolean;
  usedMs: number;
}

const FIRST_KEY = new Uint8Array([0]);
const AFTER_LAST_KEY = new Uint8Array([0xff]);

/**
 * The sending side of a snapshot. It scans the replica's state from the first request on, as fast as the receiver
 * requests the chunks. The scan shows the state as of its opening, while writes continue.
 */
export class SnapshotSender {
  private readonly transfers = new Map<number, Transfer>();
  /** Offered snapshots, by `group/member`, with the time of the offer or of the last request. */
  private readonly offers = new Map<string, { group: GroupId; to: MemberId; sinceMs: number }>();
  private nextTransfer = 1;
  private cancelSweep: () => void = () => undefined;

  constructor(private readonly options: SnapshotSenderOptions) {
    this.scheduleSweep();
  }

  /** The core has offered a snapshot to a follower, which should now request it. */
  offered(group: GroupId, to: MemberId): void {
    this.offers.set(`${group}/${to}`, { group, to, sinceMs: this.options.clock.monotonicMs() });
  }

  /** Serves a request for a single chunk. Throws `conflict` if the transfer must start again. */
  serve(from: MemberId, body: Uint8Array): Uint8Array {
    return this.advance(from, decodeChunkRequest(body)).last;
  }

  /** Serves the requested chunk and all following ones. */
  download(from: MemberId, body: Uint8Array): PageSource {
    const transfer = this.advance(from, decodeChunkRequest(body));
    return { pages: this.chunksOf(transfer), keepOpen: () => this.keepOpen(transfer) };
  }

  stop(): void {
    this.cancelSweep();
    for (const id of this.transfers.keys()) this.end(id);
  }

  private *chunksOf(transfer: Transfer): Generator<Uint8Array, void> {
    const { id, group, to } = transfer;
    try {
      yield transfer.last;
      while (!transfer.isComplete)
        yield this.advance(to, { group, transfer: id, sequence: transfer.sequence + 1 }).last;
    } finally {
      this.end(id);
    }
  }

  /** Returns the transfer with the requested chunk as its last one. */
  private advance(from: MemberId, { group, transfer: id, sequence }: ChunkRequest): Transfer {
    if (!this.options.mayHave(group, from))
      throw new StateError('region_not_allowed', 'The group may not leave the regions of its placement.');
    const transfer = id === 0 ? this.open(group, from) : this.transfers.get(id);
    if (transfer === undefined || transfer.to !== from || transfer.group !== group)
      throw new StateError('conflict', 'The snapshot transfer was closed; start it again.');
    this.keepOpen(transfer);
    if (sequence === transfer.sequence) return transfer;
    if (sequence !== transfer.sequence + 1)
      throw new StateError('conflict', 'The snapshot transfer is at another chunk; start it again.');
    transfer.sequence = sequence;
    transfer.last = this.next(id, transfer);
    return transfer;
  }

  private keepOpen(transfer: Transfer): void {
    transfer.usedMs = this.options.clock.monotonicMs();
    const offer = this.offers.get(`${transfer.group}/${transfer.to}`);
    if (offer !== undefined) offer.sinceMs = transfer.usedMs;
  }

  private open(group: GroupId, to: MemberId): Transfer {
    const replica = this.options.replica(group);
    if (replica === undefined || replica.applied === 0) {
      throw new StateError('not_ready', 'This node has no state of the group to send.');
    }
    for (const [id, other] of this.transfers) if (other.group === group && other.to === to) this.end(id);
    const id = this.nextTransfer++;
    const rows = splitRows(replica.store.scan({ gte: FIRST_KEY, lt: AFTER_LAST_KEY }));
    const transfer: Transfer = {
      id,
      group,
      to,
      rows,
      lastKey: undefined,
      rowCount: 0,
      sequence: 0,
      last: new Uint8Array(0),
      isComplete: false,
      usedMs: 0,
    };
    this.transfers.set(id, transfer);
    transfer.last = this.next(id, transfer);
    return transfer;
  }

  private next(id: number, transfer: Transfer): Uint8Array {
    const rows: Row[] = [];
    let bytes = 0;
    while (bytes < this.options.chunkBytes) {
      const row = transfer.rows.next();
      if (row.done === true) {
        transfer.isComplete = true;
        break;
      }
      const [key, value] = row.value;
      rows.push(row.value);
      bytes += key.length + value.length;
      if (key !== transfer.lastKey) transfer.rowCount += 1;
      transfer.lastKey = key;
    }
    const totalRows = transfer.isComplete ? transfer.rowCount : undefined;
    return seal(
      encodeChunk({ transfer: id, sequence: transfer.sequence, totalRows, rows }),
      this.options.digest,
    );
  }

  private end(id: number): void {
    this.transfers.get(id)?.rows.return?.();
    this.transfers.delete(id);
  }

  private scheduleSweep(): void {
    this.cancelSweep = this.options.clock.after(this.options.idleMs / 2, () => {
      this.sweep();
      this.scheduleSweep();
    });
  }

  private sweep(): void {
    const idleSinceMs = this.options.clock.monotonicMs() - this.options.idleMs;
    for (const [id, { usedMs }] of this.transfers) if (usedMs < idleSinceMs) this.end(id);
    for (const [key, { group, to, sinceMs }] of this.offers) {
      if (sinceMs >= idleSinceMs) continue;
      this.offers.delete(key);
      // If the snapshot was installed after all, the follower has responded long ago and this changes nothing.
      this.options.replica(group)?.reportSnapshotFailed(to);
    }
  }
}
