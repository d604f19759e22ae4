import { readFile } from 'node:fs/promises';
import path from 'node:path';
import {
  catalogOf,
  claimKey,
  claimsPrefix,
  newProcessId,
  putVerified,
  type BackupTarget,
  type Claim,
} from '#backup';
import type { MemberId } from '#contracts';
import { nodeFolders } from '#snapshots';

export interface ClaimsOptions {
  readonly target: BackupTarget;
  readonly dataDir: string;
  /** Name of this node's shard. */
  readonly node: string;
  readonly member: MemberId;
}

/** `contested`: a process of this member has uploaded, and this data folder has no record of it. */
export type Standing = 'held' | 'missing' | 'contested';

const FILE = 'backup-processes';
/** A target only has the claim of the last process, unless it was away or was put back itself. */
const REMEMBERED_PROCESSES = 100;

/**
 * Each process draws a random id, stores it in the data folder, and then **claims** its history with an object of that name. A
 * copy of the folder lacks the ids of later processes. So a claim shows that the folder is outdated, even where the log is
 * trimmed, and that a second copy is running before any entries differ.
 */
export class Claims {
  readonly own: Claim;
  private processIds: readonly string[] | undefined;

  constructor(private readonly options: ClaimsOptions) {
    this.own = { node: options.node, member: options.member, processId: newProcessId() };
  }

  async standingIn(
    root: string,
  ): Promise<{ readonly standing: Standing; readonly others: readonly Claim[] }> {
    const claims = await this.list(root);
    const known = await this.knownIds();
    const others = claims.filter(({ processId }) => processId !== this.own.processId);
    // A node that has joined again with an empty folder is another member.
    if (others.some(({ member, processId }) => member === this.own.member && !known.includes(processId)))
      return { standing: 'contested', others };
    return { standing: others.length < claims.length ? 'held' : 'missing', others };
  }

  /** Replaces the claims that {@link standingIn} has found. Of two processes that do this at once, at least one rejects. */
  async take(root: string, replaced: readonly Claim[]): Promise<void> {
    const { target } = this.options;
    await this.remember();
    const ownKey = claimKey(root, this.own);
    await putVerified(target, ownKey, Buffer.from('\n'));
    const replacedKeys = replaced.map((claim) => claimKey(root, claim));
    const keys = (await this.list(root)).map((claim) => claimKey(root, claim));
    if (keys.some((key) => key !== ownKey && !replacedKeys.includes(key))) {
      await target.remove(ownKey);
      throw new Error('another process of this node has begun to upload at the same time');
    }
    for (const key of replacedKeys) await target.remove(key);
  }

  private async list(root: string): Promise<readonly Claim[]> {
    const [history] = catalogOf(await this.options.target.list(claimsPrefix(root, this.own.node)));
    return history?.claims ?? [];
  }

  private async knownIds(): Promise<readonly string[]> {
    this.processIds ??= await readFile(path.join(this.options.dataDir, FILE), 'utf8').then(
      (text) => text.split(/\s+/).filter((id) => id !== ''),
      (error: NodeJS.ErrnoException) => {
        if (error.code !== 'ENOENT') throw error;
        return [];
      },
    );
    return this.processIds;
  }

  private async remember(): Promise<void> {
    const known = await this.knownIds();
    if (known.includes(this.own.processId)) return;
    const ids = [...known, this.own.processId].slice(-REMEMBERED_PROCESSES);
    await nodeFolders.replace(this.options.dataDir, FILE, `${ids.join('\n')}\n`);
    this.processIds = ids;
  }
}
