// The rows that the index of runs has for the triggers that are not paused.
import { ByteReader, ByteWriter, decodeUtf8, encodeUtf8 } from '#codec';
import {
  RUN_IDS,
  type Tags,
  THROTTLE_REASONS,
  type ThrottleReason,
  TRIGGER_KINDS,
  type TriggerKind,
  WAKE_TAGS,
} from '#contracts';
import { NO_VALUE, Table } from '../store/format';
import type { HeadRow } from './head-row';

export const TRIGGER_PREFIX = encodeUtf8(RUN_IDS.trigger);

export interface TriggerKey {
  readonly ns: number;
  readonly kind: TriggerKind;
  /** The time of its next firing or try; 0 for a filter that doesn't wait. */
  readonly dueMs: number;
  readonly id: string;
}

/** The beginning of the keys of a namespace's triggers, which continue with their time. */
export function triggersPrefix(ns: number, kind: TriggerKind): Uint8Array {
  const writer = new ByteWriter(6);
  writer.u8(Table.triggers);
  writer.u32(ns);
  writer.u8(TRIGGER_KINDS.indexOf(kind));
  return writer.finish();
}

export function readTriggerKey(key: Uint8Array): TriggerKey {
  const reader = new ByteReader(key, 1);
  return {
    ns: reader.u32(),
    kind: TRIGGER_KINDS[reader.u8()] as TriggerKind,
    dueMs: reader.u48(),
    id: decodeUtf8(key, reader.position),
  };
}

/** The beginning of the keys of the counts of triggers that wait for this reason, or don't wait. */
export function triggerCountsPrefix(reason: ThrottleReason | undefined): Uint8Array {
  return Uint8Array.of(Table.triggerCounts, reason === undefined ? 0 : THROTTLE_REASONS.indexOf(reason) + 1);
}

export function triggerCountKey(
  reason: ThrottleReason | undefined,
  ns: number,
  kind: TriggerKind,
): Uint8Array {
  const writer = new ByteWriter(7);
  writer.raw(triggerCountsPrefix(reason));
  writer.u32(ns);
  writer.u8(TRIGGER_KINDS.indexOf(kind));
  return writer.finish();
}

export function entryOfTrigger(
  ns: number,
  id: Uint8Array,
  { notBeforeMs }: HeadRow,
  tags: Tags,
): { readonly key: Uint8Array; readonly value: Uint8Array; readonly countKey: Uint8Array } | undefined {
  const kind = TRIGGER_KINDS.find((known) => known === tags[WAKE_TAGS.kind]);
  if (kind === undefined || tags[WAKE_TAGS.state] !== 'active') return undefined;
  const key = new ByteWriter(12 + id.length);
  key.raw(triggersPrefix(ns, kind));
  key.u48(notBeforeMs);
  key.copy(id, TRIGGER_PREFIX.length, id.length);
  const reason = THROTTLE_REASONS.find((known) => known === tags[WAKE_TAGS.reason]);
  return { key: key.finish(), value: NO_VALUE, countKey: triggerCountKey(reason, ns, kind) };
}
