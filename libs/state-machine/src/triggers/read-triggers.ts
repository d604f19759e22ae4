// Reads the index of triggers.
import { ByteReader, prefixEnd } from '#codec';
import { RUN_IDS, THROTTLE_REASONS, type ThrottleReason, type TriggerKind } from '#contracts';
import { readVersion } from '../query/matches';
import { HeadRow } from '../rows/head-row';
import { decodeRunCount } from '../rows/run-index';
import {
  readTriggerKey,
  TRIGGER_PREFIX,
  triggerCountKey,
  triggerCountsPrefix,
  type TriggerKey,
  triggersPrefix,
} from '../rows/trigger-index';
import { Table } from '../store/format';
import { hasPrefix } from '../store/key-map';
import { headKeyOf, namespacePrefix, prefixRange, tableRange } from '../store/keys';
import type { StateReader, WriteSet } from '../store/state-reader';
import { StoredTrigger } from './stored-trigger';

const ID_START = 5;

export type StoredRow = readonly [key: Uint8Array, value: Uint8Array];

export interface IndexedTrigger extends TriggerKey {
  /** Its place in the index. */
  readonly key: Uint8Array;
}

/** Returns active triggers of a namespace in the order of their times, from a place in the index on. */
export function activeTriggers(
  reader: StateReader,
  { ns, kind }: Pick<TriggerKey, 'ns' | 'kind'>,
  {
    limit,
    from = triggersPrefix(ns, kind),
  }: { readonly limit: number; readonly from?: Uint8Array | undefined },
): readonly IndexedTrigger[] {
  const rows = reader.scan({ gte: from, lt: prefixEnd(triggersPrefix(ns, kind)), limit });
  return Array.from(rows, ([key]) => ({ key, ...readTriggerKey(key) }));
}

/** Returns the number of the next namespace that has an active trigger. */
export function nextWithTriggers(reader: StateReader, after: number): number | undefined {
  const { lt } = tableRange(Table.triggers);
  const [row] = reader.scan({ gte: namespacePrefix(Table.triggers, after + 1), lt, limit: 1 });
  return row && readTriggerKey(row[0]).ns;
}

/** Returns `known` without parsing anything if that is the current version. */
export function readTrigger(
  reader: StateReader,
  { ns, id }: Pick<TriggerKey, 'ns' | 'id'>,
  known?: StoredTrigger,
): StoredTrigger | undefined {
  const row = reader.get(headKeyOf(ns, RUN_IDS.trigger + id));
  const head = row && new HeadRow(row);
  if (!head) return undefined;
  return head.commitSeq === known?.meta?.commit_seq
    ? known
    : StoredTrigger.parse(readVersion(reader, ns, head).json);
}

export function countTriggers(reader: StateReader, ns: number, kind: TriggerKind): number {
  return [undefined, ...THROTTLE_REASONS].reduce((sum, reason) => {
    const row = reader.get(triggerCountKey(reason, ns, kind));
    return sum + (row ? decodeRunCount(row) : 0);
  }, 0);
}

/** Counts the triggers of a group that wait for this reason. */
export function countThrottled(reader: StateReader, reason: ThrottleReason): number {
  let count = 0;
  for (const [, row] of reader.scan(prefixRange(triggerCountsPrefix(reason)))) count += decodeRunCount(row);
  return count;
}

/** Receives the writes that can make a trigger due. `ns` is the number of a namespace. */
export interface TriggerSignals {
  /** The index has a new row. */
  indexed(trigger: IndexedTrigger): void;
  /** A trigger was stored or deleted. */
  rewritten(ns: number): void;
  /** The history has a new change, with this row. */
  changed(ns: number, row: StoredRow): void;
}

export function signalTriggers({ puts, deletes }: WriteSet, signals: TriggerSignals): void {
  const namespaceOf = (key: Uint8Array): number => new ByteReader(key, 1).u32();
  const isTrigger = (key: Uint8Array): boolean =>
    key[0] === Table.heads && hasPrefix(key, ID_START, TRIGGER_PREFIX);
  for (const row of puts) {
    const [key] = row;
    if (key[0] === Table.changes) signals.changed(namespaceOf(key), row);
    else if (key[0] === Table.triggers) signals.indexed({ key, ...readTriggerKey(key) });
    else if (isTrigger(key)) signals.rewritten(namespaceOf(key));
  }
  for (const key of deletes) if (isTrigger(key)) signals.rewritten(namespaceOf(key));
}
