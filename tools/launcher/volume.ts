import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, rmSync, truncateSync, writeFileSync } from 'node:fs';

/** This machine or this user can't mount a file system. */
export class CannotMount extends Error {}

/** Mounts a new ext4 file system of a size, and returns the function that deletes it. Needs root on Linux. */
export function mountVolume(folder: string, bytes: number): () => void {
  const image = `${folder}.img`;
  mkdirSync(folder);
  writeFileSync(image, '');
  try {
    truncateSync(image, bytes);
    // A small volume gets the same proportions as a large one. Kubernetes reserves no blocks for root either.
    const journalMib = Math.max(4, Math.round(bytes / 160 / 2 ** 20));
    const layout = ['-T', 'default', '-m', '0', '-J', `size=${journalMib}`];
    execFileSync('mkfs.ext4', ['-q', ...layout, image], { stdio: 'pipe' });
    execFileSync('mount', ['-o', 'loop', image, folder], { stdio: 'pipe' });
  } catch (cause) {
    const reason = (cause as Error).message.trim().split('\n').at(-1);
    throw new CannotMount(`a loop mount needs mkfs.ext4 and root on Linux (${reason})`, { cause });
  } finally {
    // The loop device keeps the file until the volume is unmounted.
    rmSync(image);
  }
  const unmount = (): void => {
    process.off('exit', unmount);
    spawnSync('umount', ['--lazy', folder]);
  };
  process.on('exit', unmount);
  return unmount;
}
