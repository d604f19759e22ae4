import {
  FIRST_HISTORY,
  checkpointsPrefix,
  historyMarkerKey,
  parseKey,
  placeholderKey,
  type HistoryName,
} from './keys';
import { putVerified, type BackupTarget } from './target';

/** Releases that only know the first history reject this content as a checkpoint, and so refuse the cluster. */
const MARKER = Buffer.from('{"format":3}\n');

/** Announces a history other than the first. Must precede its first object. */
export async function markHistory(target: BackupTarget, name: HistoryName): Promise<void> {
  await putVerified(target, historyMarkerKey(name), MARKER);
  await putVerified(target, placeholderKey(name.clusterId), MARKER);
}

/** Returns the first history of a cluster and the announced ones, without listing their objects. */
export async function markedHistories(target: BackupTarget, clusterId: string): Promise<readonly string[]> {
  const parsed = (await target.list(checkpointsPrefix(clusterId))).map(parseKey);
  return [FIRST_HISTORY, ...parsed.flatMap((key) => (key?.kind === 'historyMarker' ? [key.marked] : []))];
}
