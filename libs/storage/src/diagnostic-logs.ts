import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';

/** The files in which RocksDB describes its work. It never reads them. */
const DIAGNOSTIC_LOG = /^LOG(\.old\.\d+)?$/;
/** The folders of groups and of their generations, and that of temporary states. */
const STATE_FOLDER = /^(\d+|scratch)$/;

/**
 * Deletes RocksDB's diagnostic logs below a folder. On a disk without a single free byte, that makes room for the lock
 * and the identity. It is harmless while another process uses the folder.
 */
export async function deleteDiagnosticLogs(folder: string): Promise<void> {
  for (const entry of await readdir(folder, { withFileTypes: true }).catch(() => [])) {
    const path = join(folder, entry.name);
    if (entry.isDirectory() && STATE_FOLDER.test(entry.name)) await deleteDiagnosticLogs(path);
    else if (entry.isFile() && DIAGNOSTIC_LOG.test(entry.name)) await rm(path, { force: true });
  }
}
