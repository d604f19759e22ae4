import type { CommitSeq, GroupId, LogIndex, Term } from '#contracts';
import { StatePieces } from '#state-machine';
import { MemoryStateStore } from '#testkit';
import type { Clock } from '../../ports';
import type { PartWriter, SnapshotArchive, SnapshotPart } from './archive';
import { PartQueue } from './part-queue';

const ROWS = 800;
const ROW_BYTES = 1_024;
/** Simulated time that it takes to read a row. */
const ROW_MS = 0.02;

/** Writes a snapshot of a state whose rows take time to read, in an event loop whose turns take time. */
class Snapshotting {
  private nowMs = 0;
  private readonly tasks: (() => void)[] = [];
  readonly pieces: { readonly readMs: number; readonly othersMs: number }[] = [];

  constructor(private readonly othersTurnMs: number) {}

  async run(): Promise<SnapshotPart> {
    const store = new MemoryStateStore();
    const puts = Array.from({ length: ROWS }, (_, row) => {
      return [Uint8Array.of(1, row >> 8, row & 0xff), new Uint8Array(ROW_BYTES)] as const;
    });
    store.write({ puts, deletes: [] });
    const clock = {
      monotonicMs: () => this.nowMs,
      soon: (task: () => void) => void this.tasks.push(task),
    } as unknown as Clock;
    const queue = new PartQueue(this.archive(), clock);
    let end: SnapshotPart | Error | undefined;
    queue.add({
      snapshotId: 'snap-1',
      group: 1 as GroupId,
      index: 1 as LogIndex,
      term: 1 as Term,
      commitSeq: 1 as CommitSeq,
      pieces: this.timed(new StatePieces(store, () => 'digest')),
      room: Promise.resolve({ wrote: () => undefined }),
      earlierBytes: () => 0,
      progressed: () => undefined,
      done: (part) => (end = part),
      failed: (error) => (end = error),
    });
    for (let turn = 0; end === undefined; turn++) {
      if (turn > 100_000) throw new Error('it does not end');
      await new Promise((resolve) => setImmediate(resolve));
      if (this.tasks.length === 0) continue;
      // Other work runs before the tasks that were deferred to a later turn.
      this.nowMs += this.othersTurnMs;
      for (const task of this.tasks.splice(0)) task();
    }
    if (end instanceof Error) throw end;
    return end;
  }

  private timed(pieces: StatePieces): StatePieces {
    const next = pieces.next.bind(pieces);
    let endMs = 0;
    pieces.next = () => {
      const startMs = this.nowMs;
      const piece = next();
      this.nowMs += piece.rows * ROW_MS;
      this.pieces.push({ readMs: this.nowMs - startMs, othersMs: startMs - endMs });
      endMs = this.nowMs;
      return piece;
    };
    return pieces;
  }

  private archive(): SnapshotArchive {
    const writer: PartWriter = {
      writtenBytes: 0,
      write: () => Promise.resolve(),
      finish: (part) => Promise.resolve({ ...part, bytes: 0 }),
    };
    return { begin: () => writer } as unknown as SnapshotArchive;
  }
}

/** Goal: a snapshot only takes the time that a busy node can spare. Method: an event loop in simulated time. */
test('during other work it takes a third of the time', async () => {
  const busy = new Snapshotting(0.4);
  expect((await busy.run()).rows).toBe(ROWS);
  expect(busy.pieces.length).toBeGreaterThan(10);
  for (const [at, { othersMs }] of busy.pieces.entries()) {
    const before = busy.pieces[at - 1];
    if (before !== undefined) expect(othersMs).toBeGreaterThanOrEqual(2 * before.readMs);
  }
});

test('on an idle node it does not pause', async () => {
  const idle = new Snapshotting(0.01);
  expect((await idle.run()).rows).toBe(ROWS);
  for (const { othersMs } of idle.pieces) expect(othersMs).toBeCloseTo(0.01);
});
