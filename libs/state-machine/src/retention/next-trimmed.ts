import type { HistoryCutoff } from '#contracts';
import { ChangeRow } from '../rows/change-row';
import type { NamespaceRow } from '../rows/namespaces';
import { changeKey, readPosition } from '../store/keys';
import type { KeyRange, StateReader } from '../store/state-reader';

export interface TimedPosition {
  readonly seq: number;
  readonly tsMs: number;
}

/** Returns the changes of a namespace that no `trim` has passed. */
export function untrimmedRange({ number, trimmedThrough, commitSeq }: NamespaceRow): KeyRange {
  return { gte: changeKey(number, (trimmedThrough ?? 0) + 1, 0), lt: changeKey(number, commitSeq + 1, 0) };
}

/** Returns the change with which the next `trim` of a namespace begins. */
export function nextTrimmed(reader: StateReader, namespace: NamespaceRow): TimedPosition | undefined {
  const [row] = reader.scan({ limit: 1, ...untrimmedRange(namespace) });
  return row && { seq: readPosition(row[0]).seq, tsMs: new ChangeRow(row[1]).tsMs };
}

export function isCutOff({ seq, tsMs }: TimedPosition, cutoff: HistoryCutoff): boolean {
  return seq <= cutoff.throughSeq || tsMs < cutoff.beforeMs;
}
