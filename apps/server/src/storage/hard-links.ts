import { link, mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';

/** Another volume, or a file system without hard links. */
const UNSUPPORTED = new Set(['EXDEV', 'EPERM', 'ENOTSUP', 'ENOSYS', 'EMLINK']);

/** Whether the snapshots of a claimed data folder can share files with its states. Two mounts of one device can't. */
export async function canLinkStates(dataDir: string): Promise<boolean> {
  const probe = join(dataDir, 'snapshots', 'link.tmp');
  try {
    await mkdir(join(dataDir, 'snapshots'), { recursive: true });
    // A crash may have left it.
    await rm(probe, { force: true });
    await link(join(dataDir, 'groups', 'owner'), probe);
    await rm(probe);
    return true;
  } catch (error) {
    return !UNSUPPORTED.has((error as NodeJS.ErrnoException).code ?? '');
  }
}
