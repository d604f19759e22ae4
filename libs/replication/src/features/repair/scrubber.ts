import type { NodeContext } from '../../cluster/node-context';
import type { Pace } from '../../jobs/pace';
import type { Pass } from '../../jobs/pass';
import type { ScheduledJob } from '../../jobs/scheduled-job';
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
const FIRST_PASS_MS = 15_000;
const BETWEEN_PASSES: Pace = { factor: 20, shortestMs: 15_000, longestMs: 86_400_000 };

/** Verifies the checksums of the states, the log and the snapshots, so that corruption is found while copies exist. */
export class Scrubber {
  private readonly job: ScheduledJob;
  /** `due`: a hurried pass must begin, also if another one is under way. */
  private hurry: 'due' | 'running' | undefined;
  private corruptCheckpoints: readonly string[] = [];
  private needsSnapshot = false;
  private readonly corruptParts = new WeakSet<SnapshotPart>();

  constructor(private readonly options: ScrubberOptions) {
    const { jobs, isOpened } = options;
    this.job = jobs.add({
      name: 'scrubbing',
      isDue: isOpened,
      pace: BETWEEN_PASSES,
      work: (pass) => this.run(pass),
    });
    this.job.startIn(FIRST_PASS_MS);
  }

  tick(): void {
    if (this.findsCorruptCheckpoint()) this.hurry = 'due';
    if (this.hurry === 'due' && !this.job.isRunning()) this.job.startIn(0);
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

  /** A cancelled pass ends at its next pause, without using a file again. */
  private async run(pass: Pass): Promise<void> {
    const { stores, log, archive, damaged, snapshots, onCorruption } = this.options;
    this.hurry = this.hurry === 'due' ? 'running' : undefined;
    pass.progress = 'the states';
    await this.paced(pass, stores.verify?.(STEP_BYTES));
    pass.progress = 'the log';
    const logDamage = await this.paced(pass, log.verify?.(STEP_BYTES));
    if (logDamage !== undefined) {
      onCorruption(new Error(logDamage));
      await this.replaceLog();
    }
    pass.progress = 'the snapshots';
    for (const record of archive.records())
      for (const part of record.parts) await this.verifyPart(pass, record, part);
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

  private async verifyPart(pass: Pass, { snapshotId }: SnapshotRecord, part: SnapshotPart): Promise<void> {
    const { archive, digest, onCorruption } = this.options;
    if (this.corruptParts.has(part) || awaitsDigest(part)) return;
    let bytes = 0;
    const verdict = await archive.read(snapshotId, part, digest, async ({ length }) => {
      for (bytes += length; bytes >= STEP_BYTES; bytes -= STEP_BYTES) await this.pause(pass);
    });
    if (verdict !== 'corrupt') return;
    this.corruptParts.add(archive.current(snapshotId, part) ?? part);
    this.needsSnapshot ||= archive.records().at(-1)?.snapshotId === snapshotId;
    if (!part.isOutvoted && !part.isCorrupt) onCorruption(corruptPart(snapshotId, part.group));
  }

  private async paced<Result>(
    pass: Pass,
    steps: Generator<void, Result, void> | undefined,
  ): Promise<Result | undefined> {
    for (let step = steps?.next(); step !== undefined; step = steps?.next()) {
      if (step.done === true) return step.value;
      await this.pause(pass);
    }
    return undefined;
  }

  private pause(pass: Pass): Promise<void> {
    return pass.sleep(this.hurry ? HURRIED_PAUSE_MS : STEP_PAUSE_MS);
  }
}
