import { execFile } from 'node:child_process';
import { readFileSync, statfsSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { Program } from '../../tools/launcher/program';
import { residentMib } from '../../tools/launcher/usage';

const SAMPLE_MS = 1_000;
const MIB = 2 ** 20;

/** All in MiB. Files that a snapshot shares with the state count for the state. */
export const USES = ['disk', 'state', 'log', 'snapshots', 'other', 'memory', 'written'] as const;
type Use = Record<(typeof USES)[number], number>;

/** Samples the volume, the memory and the snapshots of one process of a node. */
export class NodeUsage {
  readonly peak: Use = { disk: 0, state: 0, log: 0, snapshots: 0, other: 0, memory: 0, written: 0 };
  current: Use = { ...this.peak };
  snapshotIds: readonly string[] = [];
  /** The numbers of complete snapshots that the node has had, from its first one on. */
  readonly snapshotCounts = new Set<number>();
  readonly everySnapshotId = new Set<string>();
  private isStopped = false;
  private failure: Error | undefined;
  private readonly sampling: Promise<void>;

  constructor(
    readonly name: string,
    private readonly node: Program,
    private readonly dataDir: string,
  ) {
    this.sampling = this.run().catch((cause: unknown) => {
      this.failure = new Error(`${name} could not be sampled: ${String(cause)}`);
    });
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    await this.sampling;
  }

  /** Throws if the node has ended, or has had no snapshot at some time after its first. */
  check(): void {
    if (this.failure) throw this.failure;
    if (this.snapshotCounts.has(0)) throw new Error(`${this.name} has lost all its snapshots`);
  }

  private async run(): Promise<void> {
    while (!this.isStopped) {
      await delay(SAMPLE_MS);
      this.current = await this.measure();
      for (const use of USES) this.peak[use] = Math.max(this.peak[use], this.current[use]);
      await this.listSnapshots();
    }
  }

  private async measure(): Promise<Use> {
    const folders = ['groups', 'wal', 'snapshots', '.'].map((name) => path.join(this.dataDir, name));
    const [state = 0, log = 0, snapshots = 0, other = 0] = await separateMib(folders);
    const { blocks, bfree, bsize } = statfsSync(this.dataDir);
    const disk = ((blocks - bfree) * bsize) / MIB;
    const io = readFileSync(`/proc/${this.node.processId}/io`, 'utf8');
    const written = Number(/^write_bytes: (\d+)/m.exec(io)?.[1]) / MIB;
    return { disk, state, log, snapshots, other, memory: residentMib(this.node, 'VmHWM'), written };
  }

  private async listSnapshots(): Promise<void> {
    const response = await fetch(`http://127.0.0.1:${this.node.port}/admin/snapshots`);
    const { snapshots } = (await response.json()) as { snapshots?: { snapshot_id: string }[] };
    if (snapshots === undefined) return;
    this.snapshotIds = snapshots.map((snapshot) => snapshot.snapshot_id);
    for (const id of this.snapshotIds) this.everySnapshotId.add(id);
    if (this.everySnapshotId.size > 0) this.snapshotCounts.add(snapshots.length);
  }
}

/** `du` counts a file only for the first folder that has it. It also prints sizes if a file was just deleted. */
async function separateMib(folders: readonly string[]): Promise<readonly number[]> {
  const lines = await new Promise<string[]>((resolve) => {
    execFile('du', ['-sk', ...folders], (_, out) => resolve(out.split('\n')));
  });
  return folders.map((folder) => parseInt(lines.find((line) => line.endsWith(`\t${folder}`)) ?? '0') / 1024);
}
