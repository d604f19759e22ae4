import { encodeUtf8 } from '#codec';
import { type ChangedStreamsRequest, LIMITS, type ReadOutcome } from '#contracts';
import { PAGE_SCAN_ROWS } from '../query/matches';
import { changedStreams, ChangeRow } from '../rows/change-row';
import { readNamespace } from '../rows/namespaces';
import { readProvenance } from '../rows/object-row';
import { ChangeKind } from '../store/format';
import { changeKey, readPosition } from '../store/keys';
import type { StateReader } from '../store/state-reader';

/** Reads the retained changes. The expiry of a stream is not a change. */
export function readChangedStreams(
  reader: StateReader,
  { ns, afterSeq, exceptFork }: ChangedStreamsRequest,
): ReadOutcome {
  const namespace = readNamespace(reader, ns);
  const ids = new Set<string>();
  let nextCursor: string | undefined;
  if (namespace) {
    const { number, commitSeq, compactedThrough } = namespace;
    let [last, rows, bytes] = [Math.max(afterSeq, compactedThrough), 0, 0];
    for (const [key, row] of reader.scan({
      gte: changeKey(number, last + 1, 0),
      lt: changeKey(number, commitSeq + 1, 0),
    })) {
      const { seq } = readPosition(key);
      if (seq > last && (rows >= PAGE_SCAN_ROWS || bytes >= LIMITS.pageBytes)) {
        nextCursor = `${last}`;
        break;
      }
      [last, rows, bytes] = [seq, rows + 1, bytes + row.length];
      const change = new ChangeRow(row);
      if (change.kind !== ChangeKind.streams || (exceptFork && readProvenance(change)?.by === exceptFork))
        continue;
      for (const id of changedStreams(change)) ids.add(id);
    }
  }
  return { kind: 'page', objects: Array.from(ids, (id) => encodeUtf8(id)), nextCursor };
}
