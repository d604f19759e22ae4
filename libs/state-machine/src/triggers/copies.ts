// Only the commands of triggers store an active one. So no copy of a namespace sends the same mail, and the server never acts
// on a definition that it has not validated.
import { decodeOperation, decodeUtf8, encodeUtf8 } from '#codec';
import { type PutOperation, RUN_IDS, WAKE_TAGS } from '#contracts';
import type { BatchState } from '../batch/batch-state';
import { findValue } from '../json/json-spans';
import type { CheckedPut } from '../objects/apply-write';
import type { ChangeRow } from '../rows/change-row';
import { readLabelBytes } from '../rows/head-row';
import { Rules } from '../rows/rules-row';
import { TRIGGER_PREFIX } from '../rows/trigger-index';
import { hasPrefix } from '../store/key-map';

/** It is as long as `active`. */
const PAUSED = encodeUtf8('paused');

/** Returns a direct write or an import of a trigger as a paused one; `undefined` if it needs no change. */
export function asPaused(state: BatchState, { put, bytes }: CheckedPut): PutOperation | undefined {
  if (state.rulesVersion < Rules.runErrors || !hasPrefix(bytes, put.id.start, TRIGGER_PREFIX))
    return undefined;
  const operation = decodeOperation(bytes, put) as PutOperation;
  if (!operation.id.startsWith(RUN_IDS.trigger) || operation.tags[WAKE_TAGS.state] !== 'active')
    return undefined;
  return { ...operation, tags: { ...operation.tags, [WAKE_TAGS.state]: 'paused' }, notBeforeMs: undefined };
}

/** Overwrites the state of a trigger in a row that a fork has copied, and not stored yet. */
export function pauseInPlace(state: BatchState, { id, labels, json }: ChangeRow): void {
  if (state.rulesVersion < Rules.runErrors || !hasPrefix(id, 0, TRIGGER_PREFIX)) return;
  const [, value] = readLabelBytes(labels).tags.find(([name]) => decodeUtf8(name) === WAKE_TAGS.state) ?? [];
  const quoted = findValue(json, 0, ['tags', WAKE_TAGS.state]);
  if (!value || !quoted || decodeUtf8(value) !== 'active') return;
  value.set(PAUSED);
  json.set(PAUSED, quoted.start + 1);
}
