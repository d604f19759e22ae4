import { readFile, rm } from 'node:fs/promises';
import path from 'node:path';
import type { Scratch } from '../../tools/launcher/scratch';
import { agentstate, type RunOptions } from './agentstate';
import { Client } from './client';
import { NS, RestorableFolder, SMALL_SEGMENTS } from './restorable-folder';
import { listSnapshots } from './snapshots';

const DYING = path.join(__dirname, 'die-at-operation.mjs');

/** Kills restores at different points and checks the folder afterwards. */
export class CutOffRestores {
  private constructor(
    private readonly scratch: Scratch,
    private readonly folder: RestorableFolder,
    /** Number of disk operations of a complete restore, and its duration on this machine. */
    readonly operations: number,
    readonly wholeMs: number,
  ) {}

  static async prepare(scratch: Scratch): Promise<CutOffRestores> {
    const folder = await RestorableFolder.make(scratch);
    const count = path.join(await scratch.folder(), 'count');
    const dataDir = await folder.copy();
    const startMs = performance.now();
    const { code, err } = await restore(folder, dataDir, { before: DYING, environment: { COUNT_TO: count } });
    if (code !== 0) throw new Error(`the restore failed: ${err}`);
    const wholeMs = performance.now() - startMs;
    return new CutOffRestores(scratch, folder, Number(await readFile(count, 'utf8')), wholeMs);
  }

  /**
   * Kills a restore right before this operation. Returns which state the node then has; rejects if anything is wrong.
   */
  async atOperation(operation: number): Promise<'before' | 'after'> {
    return this.cutOff({ before: DYING, environment: { DIE_AT: String(operation) } }, true);
  }

  /** Kills a restore after this time, unless it is already done. */
  async afterMs(killAfterMs: number): Promise<'before' | 'after'> {
    return this.cutOff({ killAfterMs }, false);
  }

  private async cutOff(how: RunOptions, mustDie: boolean): Promise<'before' | 'after'> {
    const dataDir = await this.folder.copy();
    const { code, signal, err } = await restore(this.folder, dataDir, how);
    if (signal !== 'SIGKILL' && (mustDie || code !== 0))
      throw new Error(`the restore exited with code ${code}: ${err}`);
    const server = await this.scratch.start({ dataDir, environment: SMALL_SEGMENTS });
    const { snapshotId, positions } = this.folder;
    const { body: objects } = await new Client(server.url, NS).list();
    const found = JSON.stringify(Object.fromEntries(objects.map(({ id, body }) => [id, body])));
    const isAfter = found === JSON.stringify(RestorableFolder.IN_SNAPSHOT);
    if (!isAfter && found !== JSON.stringify(RestorableFolder.AT_LAST)) throw new Error(`found ${found}`);
    const listed = (await listSnapshots(server.url)).map((snapshot) => snapshot.snapshot_id);
    if (listed.join() !== snapshotId)
      throw new Error(`found the snapshots ${listed.join()} instead of ${snapshotId}`);
    const next = await new Client(server.url, NS).put('e', { body: 3 });
    if (!(next.body.commit_seq > positions.last))
      throw new Error(`commit position ${next.body.commit_seq} was reused`);
    await server.kill();
    const verified = await agentstate(['snapshot', 'verify', '--data-dir', dataDir]);
    if (verified.code !== 0) throw new Error(verified.out);
    await rm(dataDir, { recursive: true });
    return isAfter ? 'after' : 'before';
  }
}

function restore(folder: RestorableFolder, dataDir: string, how: RunOptions): ReturnType<typeof agentstate> {
  return agentstate(['restore', '--data-dir', dataDir, '--snapshot-id', folder.snapshotId, '--yes'], how);
}
