import type { GroupId, LogIndex, Term, CommitSeq } from '#contracts';
import type { StatePieces } from '#state-machine';
import type { Reservation } from '../../disk/disk-account';
import type { Clock } from '../../ports';
import type { SnapshotArchive, SnapshotPart } from './archive';
import { pauseAfterPiece } from './piece-pace';

/** A state that is kept open until it is written. */
export interface PartToWrite {
  readonly snapshotId: string;
  readonly group: GroupId;
  readonly index: LogIndex;
  readonly term: Term;
  readonly commitSeq: CommitSeq;
  readonly pieces: StatePieces;
  /** Nothing is written before this resolves. */
  readonly room: Promise<Pick<Reservation, 'wrote'>>;
  /** Returns the size of the finished parts that share this room. */
  readonly earlierBytes: () => number;
  /** Called after each piece of this part, or of a part that it waits for. */
  readonly progressed: () => void;
  readonly done: (part: SnapshotPart) => void;
  readonly failed: (error: Error) => void;
}

/**
 * Writes parts one after the other, beside everything else that the node does. It writes pieces of about 64 KiB.
 * Between two pieces, all input that has arrived is handled, so a write or a heartbeat never waits for more than one
 * piece. A busy node keeps two thirds of its time for clients; an idle one continues at once.
 */
export class PartQueue {
  private readonly waiting: PartToWrite[] = [];
  private current: PartToWrite | undefined;
  private running = true;

  constructor(
    private readonly archive: SnapshotArchive,
    private readonly clock: Clock,
  ) {}

  get isWriting(): boolean {
    return this.current !== undefined;
  }

  add(part: PartToWrite): void {
    this.waiting.push(part);
    if (this.current === undefined) void this.run();
  }

  /** Cancels unwanted parts; a part that is being written ends at its next piece. */
  cancel(unwanted: (part: PartToWrite) => boolean): void {
    for (const part of [...this.waiting.filter(unwanted)]) {
      this.waiting.splice(this.waiting.indexOf(part), 1);
      part.pieces.close();
    }
    if (this.current !== undefined && unwanted(this.current)) this.current.pieces.close();
  }

  /** Resolves once no part is being written: the states may then be closed. */
  async stop(): Promise<void> {
    this.running = false;
    this.cancel(() => true);
    while (this.current !== undefined) await this.soon();
  }

  private async run(): Promise<void> {
    for (let part = this.waiting.shift(); part !== undefined; part = this.waiting.shift()) {
      this.current = part;
      try {
        part.done(await this.write(part));
      } catch (error) {
        part.pieces.close();
        part.failed(error instanceof Error ? error : new Error(String(error)));
      }
      this.current = undefined;
    }
  }

  private async write(part: PartToWrite): Promise<SnapshotPart> {
    const { snapshotId, group, index, term, commitSeq, pieces } = part;
    const { clock } = this;
    const room = await part.room;
    const writer = this.archive.begin(snapshotId, group);
    let rows = 0;
    let [startMs, endMs] = [0, 0];
    for (;;) {
      await pauseAfterPiece(clock, startMs, endMs);
      if (!this.running) throw new Error('the node is stopping');
      startMs = clock.monotonicMs();
      const piece = pieces.next();
      endMs = clock.monotonicMs();
      rows += piece.rows;
      await writer.write(piece);
      room.wrote(part.earlierBytes() + writer.writtenBytes);
      for (const one of [part, ...this.waiting]) one.progressed();
      if (piece.isLast) break;
    }
    return writer.finish({ group, index, term, commitSeq, rows, digest: pieces.digest });
  }

  private soon(): Promise<void> {
    return new Promise((resolve) => this.clock.soon(resolve));
  }
}
