import { readFile, rm } from 'node:fs/promises';
import path from 'node:path';
import type { Scratch } from '../../../tools/launcher/scratch';
import { agentstate, type CommandResult } from '../agentstate';
import { Client } from '../client';
import { NS, RestorableFolder, SMALL_SEGMENTS } from './restorable-folder';
import { listSnapshots } from './snapshots';

const DYING = path.join(__dirname, '../die-at-operation.mjs');

/** Kills restores at different points and checks the folder afterwards. */
export class CutOffRestores {
  private constructor(
    private readonly scratch: Scratch,
    private readonly folder: RestorableFolder,
    /** Number of disk operations of a complete restore. */
    readonly operations: number,
  ) {}

  static async prepare(scratch: Scratch): Promise<CutOffRestores> {
    const folder = await RestorableFolder.make(scratch);
    const count = path.join(await scratch.folder(), 'count');
    const dataDir = await folder.copy();
    const { code, err } = await restore(folder, dataDir, { COUNT_TO: count });
    if (code !== 0) throw new Error(`the restore failed: ${err}`);
    return new CutOffRestores(scratch, folder, Number(await readFile(count, 'utf8')));
  }

  /**
   * Kills a restore right before this operation. Returns which state the node then has; rejects if anything is wrong.
   */
  async atOperation(operation: number): Promise<'before' | 'after'> {
    return this.cutOff({ DIE_AT: `${operation}` });
  }

  /** Kills a restore some time after an operation, but before its last one at the latest. */
  async afterOperation(operation: number, delayMs: number): Promise<'before' | 'after'> {
    return this.cutOff({
      TIMER_AT: `${operation}`,
      TIMER_MS: `${delayMs}`,
      DIE_AT: `${this.operations - 1}`,
    });
  }

  private async cutOff(how: Record<string, string>): Promise<'before' | 'after'> {
    const dataDir = await this.folder.copy();
    const { code, signal, err } = await restore(this.folder, dataDir, how);
    if (signal !== 'SIGKILL')
      throw new Error(`the restore was not killed, and exited with code ${code}: ${err}`);
    const server = await this.scratch.start({ dataDir, environment: SMALL_SEGMENTS });
    const { snapshotId, positions } = this.folder;
    const found = JSON.stringify(await new Client(server.url, NS).bodies());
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

function restore(
  folder: RestorableFolder,
  dataDir: string,
  environment: Record<string, string>,
): Promise<CommandResult> {
  const args = ['restore', '--data-dir', dataDir, '--snapshot-id', folder.snapshotId, '--yes'];
  return agentstate(args, { before: DYING, environment });
}
