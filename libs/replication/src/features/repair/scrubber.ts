import type { NodeContext } from '../../cluster/node-context';
import type { SnapshotArchive, SnapshotPart, SnapshotRecord } from '../snapshots/archive';
import { corruptPart } from '../snapshots/checkpoint-verifier';
import { awaitsDigest } from '../snapshots/snapshot-gaps';
import type { SnapshotOperations } from '../snapshots/snapshot-operations';

export interface ScrubberOptions extends NodeContext {
  readonly archive: SnapshotArchive;
  readonly snapshots: Pick<SnapshotOperations, 'take'>;
  readonly onCorruption: (error: Error) => void;
}

/** Together 2.5 MiB per second at most. A step takes a few milliseconds. */
const STEP_BYTES = 262_144;
const STEP_PAUSE_MS = 100;
/** The same after a corrupt checkpoint, whose file the state and other checkpoints may share. */
const HURRIED_PAUSE_MS = 2;
/** The pause after a pass is this many times as long as the pass, within the two limits. */
const PAUSE_FACTOR = 20;
const SHORTEST_PAUSE_MS = 15_000;
const LONGEST_PAUSE_MS = 86_400_000;

/** Verifies the checksums of the states, the log and the snapshots, so that corruption is found while copies exist. */
export class Scrubber {
  private nextPassMs: number;
  private pass: Promise<void> | undefined;
  private isStopped = false;
  /** `due`: a hurried pass must begin, also if another one is under way. */
  private hurry: 'due' | 'running' | undefined;
  private corruptCheckpoints: readonly string[] = [];
  private needsSnapshot = false;
  private readonly corruptParts = new WeakSet<SnapshotPart>();

  constructor(private readonly options: ScrubberOptions) {
    this.nextPassMs = options.clock.monotonicMs() + SHORTEST_PAUSE_MS;
  }

  tick(): void {
    const { clock, isOpened, onWarning } = this.options;
    const startMs = clock.monotonicMs();
    if (this.findsCorruptCheckpoint()) this.hurry = 'due';
    const isDue = this.hurry === 'due' || startMs >= this.nextPassMs;
    if (this.pass !== undefined || !isDue || !isOpened()) return;
    this.hurry = this.hurry === 'due' ? 'running' : undefined;
    this.pass = this.run()
      .catch((error: unknown) => {
        if (!this.isStopped) onWarning('the verification of stored data failed; retrying', error as Error);
      })
      .finally(() => {
        const pauseMs = (clock.monotonicMs() - startMs) * PAUSE_FACTOR;
        this.nextPassMs =
          clock.monotonicMs() + Math.min(Math.max(pauseMs, SHORTEST_PAUSE_MS), LONGEST_PAUSE_MS);
        this.pass = undefined;
      });
  }

  /** The pass ends at its next pause, without using a file again. */
  stop(): void {
    this.isStopped = true;
  }

  /** Whether a checkpoint was found corrupt since the last call. */
  private findsCorruptCheckpoint(): boolean {
    const known = this.corruptCheckpoints;
    this.corruptCheckpoints = this.options.archive
      .records()
      .flatMap(({ snapshotId, parts }) =>
        parts.flatMap((part) => (part.isCorrupt ? `${snapshotId} ${part.group}` : [])),
      );
    return this.corruptCheckpoints.some((name) => !known.includes(name));
  }

  private async run(): Promise<void> {
    const { stores, log, archive, damaged, snapshots, onCorruption } = this.options;
    await this.paced(stores.verify?.(STEP_BYTES));
    const logDamage = await this.paced(log.verify?.(STEP_BYTES));
    if (logDamage !== undefined) {
      onCorruption(new Error(logDamage));
      await this.replaceLog();
    }
    for (const record of archive.records())
      for (const part of record.parts) await this.verifyPart(record, part);
    if (!this.needsSnapshot || damaged.size > 0) return;
    await snapshots.take('base');
    this.needsSnapshot = false;
  }

  /** The states contain all applied entries, so the log needs only the few after them, in new files. */
  private async replaceLog(): Promise<void> {
    const { driver, log } = this.options;
    for (const replica of [...driver.all()]) {
      const { group, releasable } = replica;
      await replica.flush();
      if (driver.get(group) === replica && log.term(group, releasable) !== undefined)
        log.compact(group, releasable);
    }
    await log.purge();
    this.needsSnapshot = true;
  }

  private async verifyPart({ snapshotId }: SnapshotRecord, part: SnapshotPart): Promise<void> {
    const { archive, digest, onCorruption } = this.options;
    if (this.corruptParts.has(part) || awaitsDigest(part)) return;
    let bytes = 0;
    const verdict = await archive.read(snapshotId, part, digest, async ({ length }) => {
      for (bytes += length; bytes >= STEP_BYTES; bytes -= STEP_BYTES) await this.pause();
    });
    if (verdict !== 'corrupt') return;
    this.corruptParts.add(archive.current(snapshotId, part) ?? part);
    this.needsSnapshot ||= archive.records().at(-1)?.snapshotId === snapshotId;
    if (!part.isOutvoted && !part.isCorrupt) onCorruption(corruptPart(snapshotId, part.group));
  }

  private async paced<Result>(steps: Generator<void, Result, void> | undefined): Promise<Result | undefined> {
    for (let step = steps?.next(); step !== undefined; step = steps?.next()) {
      if (step.done === true) return step.value;
      await this.pause();
    }
    return undefined;
  }

  private async pause(): Promise<void> {
    const pauseMs = this.hurry ? HURRIED_PAUSE_MS : STEP_PAUSE_MS;
    await new Promise<void>((resolve) => this.options.clock.after(pauseMs, resolve));
    if (this.isStopped) throw new Error('the node is stopping');
  }
}
