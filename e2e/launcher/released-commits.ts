import { execFileSync, spawnSync } from 'node:child_process';
import path from 'node:path';

const ROOT = path.join(__dirname, '../..');

export const COMMIT_OF_0_3 = 'dc83001d';

/** A shallow clone and a source archive lack the commits of earlier releases. */
export function hasCommit(commit: string): boolean {
  return spawnSync('git', ['cat-file', '-e', commit], { cwd: ROOT }).status === 0;
}

/** Writes the files of a commit into a folder: those below `paths`, or all. */
export function unpackCommit(commit: string, folder: string, paths: readonly string[] = []): void {
  const archive = path.join(folder, 'commit.tar');
  execFileSync('git', ['archive', '--output', archive, commit, ...paths], { cwd: ROOT });
  execFileSync('tar', ['-xf', archive], { cwd: folder });
}
