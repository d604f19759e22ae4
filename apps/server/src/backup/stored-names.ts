import { mkdir, rm } from 'node:fs/promises';
import path from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { downloadPart, isCommand, readSegment, unlessCorrupt } from '#backup';
import { commandNamespace } from '#codec';
import { SnapshotCorruption, readPart } from '#snapshots';
import { decodeRecordedRows, isRecordedRows, namespaceNamedBy, rowsOfPiece } from '#state-machine';
import { nodeDisk } from '#wal';
import { digest, type ReplayOptions } from './replay';

/** Downloads all objects of a group, and returns the namespaces that occur in their readable parts. */
export async function namespacesIn(
  options: Pick<ReplayOptions, 'target' | 'stored' | 'folder' | 'signal'>,
): Promise<ReadonlySet<string>> {
  const { target, stored, folder, signal } = options;
  const names = new Set<string | undefined>();
  const addRows = (rows: Iterable<readonly [Uint8Array, Uint8Array]>): void => {
    for (const [key, value] of rows) names.add(namespaceNamedBy(key, value));
  };
  for (const segment of stored.segments) {
    signal.throwIfAborted();
    const entries = (await readSegment(target, segment).catch(unlessCorrupt)) ?? [];
    for (const { data } of entries.filter(isCommand)) {
      if (isRecordedRows(data)) addRows(decodeRecordedRows(data).puts);
      else names.add(commandNamespace(data)?.ns);
    }
  }
  const onPiece = async (bytes: Uint8Array): Promise<void> => {
    addRows(rowsOfPiece(bytes));
    await setImmediate();
    signal.throwIfAborted();
  };
  for (const snapshot of stored.snapshots) {
    const file = path.join(folder, 'base');
    await mkdir(folder, { recursive: true });
    try {
      await downloadPart(target, snapshot, file);
      await readPart({ disk: nodeDisk, path: file, digest, onPiece });
    } catch (error) {
      if (!(error instanceof SnapshotCorruption)) throw error;
    } finally {
      await rm(folder, { recursive: true, force: true });
    }
  }
  return new Set([...names].filter((name) => name !== undefined));
}
