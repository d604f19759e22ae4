// An idempotency record refers to the version of a large result instead of containing it. Each such version has a row in
// `Table.recordVersions`. That row is empty while the history has the version, and takes over its JSON afterwards.
import { decodeUtf8, encodeUtf8 } from '#codec';
import { type CommandOutcome, type OperationResult, RUN_IDS } from '#contracts';
import { idOfObject } from '../history/object-content';
import { ChangeRow } from '../rows/change-row';
import { HeadRow } from '../rows/head-row';
import { Rules } from '../rows/rules-row';
import { NO_VALUE, Table } from '../store/format';
import { equalBytes, hasPrefix } from '../store/key-map';
import { changeKey, headKey, joinKey, namespacePrefix, positionBytes } from '../store/keys';
import type { Overlay } from '../store/overlay';
import type { StateReader } from '../store/state-reader';

interface Position {
  readonly seq: number;
  readonly operation: number;
}

/** A version that a record refers to, and the length of its JSON. */
export interface RecordVersion extends Position {
  readonly bytes: number;
}

/** An outcome in which the objects of `versions` are empty. Both have the same order. */
export interface ShortOutcome {
  readonly outcome: CommandOutcome;
  readonly versions: readonly RecordVersion[];
}

/** A smaller object costs less than a further row. Logs are replayed, so another number needs new rules. */
const LEAST_BYTES = 2_048;
/** Each claim has a record, which would be a further copy of each run. */
const START_OF_RUN = encodeUtf8(`{"id":"${RUN_IDS.run}`);

/** Replaces the large objects and the runs that a command has stored with references. */
export function referToVersions(
  rows: Overlay,
  ns: number,
  outcome: CommandOutcome,
  rules: number,
): ShortOutcome {
  return withoutObjects(outcome, (json, ofResult) => {
    const isRun = rules >= Rules.runErrors && hasPrefix(json, 0, START_OF_RUN);
    if (json.length < LEAST_BYTES && !isRun) return undefined;
    // The results of runs and claims are not in the order of their changes, but each is the live version of its object.
    const position = isInHistory(rows, ns, ofResult, json) ? ofResult : livePosition(rows, ns, json);
    if (!position || rows.get(keyOf(ns, position))) return undefined;
    rows.put(keyOf(ns, position), NO_VALUE);
    return position;
  });
}

/** Shortens the replacement of a record's outcome, and releases the versions that it no longer has. */
export function referToRemaining(
  rows: Overlay,
  ns: number,
  replacement: CommandOutcome,
  versions: readonly RecordVersion[],
): ShortOutcome {
  const byJson = new Map(versions.map((version) => [decodeUtf8(jsonOf(rows, ns, version)), version]));
  const unused = new Set(versions);
  const short = withoutObjects(replacement, (json) => {
    const version = json.length < LEAST_BYTES ? undefined : byJson.get(decodeUtf8(json));
    return version && unused.delete(version) ? version : undefined;
  });
  releaseVersions(rows, ns, unused);
  return short;
}

export function releaseVersions(rows: Overlay, ns: number, versions: Iterable<RecordVersion>): void {
  for (const version of versions) rows.delete(keyOf(ns, version));
}

/** Reverses {@link referToVersions}. */
export function withVersions(
  reader: StateReader,
  ns: number,
  { outcome, versions }: ShortOutcome,
): CommandOutcome {
  let next = 0;
  return mapObjects(outcome, (json) => {
    if (json.length > 0) return json;
    const version = versions[next++];
    if (!version) throw new Error('an idempotency record lacks the version of a result');
    return jsonOf(reader, ns, version);
  });
}

/** Must be called before a version leaves the history. */
export function keepForRecord(rows: Overlay, ns: number, position: Position): void {
  const key = keyOf(ns, position);
  const json = rows.get(key) && jsonInHistory(rows, ns, position);
  if (json) rows.put(key, json);
}

/** `versionOf` returns `undefined` for an object that stays. It receives the commit and the index of the result. */
function withoutObjects(
  whole: CommandOutcome,
  versionOf: (json: Uint8Array, ofResult: Position) => Position | undefined,
): ShortOutcome {
  const versions: RecordVersion[] = [];
  const outcome = mapObjects(whole, (json, ofResult) => {
    const position = versionOf(json, ofResult);
    if (!position) return json;
    versions.push({ seq: position.seq, operation: position.operation, bytes: json.length });
    return NO_VALUE;
  });
  return { outcome, versions };
}

/** Returns the same outcome if no object changes, as for most writes. */
function mapObjects(
  outcome: CommandOutcome,
  replace: (json: Uint8Array, position: Position) => Uint8Array,
): CommandOutcome {
  if (outcome.kind !== 'done') return outcome;
  const results = outcome.results.map((result, operation): OperationResult => {
    if (result.kind === 'object') {
      const json = replace(result.json, { seq: outcome.commitSeq, operation });
      return json === result.json ? result : { kind: 'object', json };
    }
    if (result.kind !== 'call' || result.outcome.kind === 'skipped') return result;
    const ofCall = mapObjects(result.outcome, replace);
    return ofCall === result.outcome ? result : { kind: 'call', outcome: ofCall };
  });
  return results.every((result, at) => result === outcome.results[at]) ? outcome : { ...outcome, results };
}

function livePosition(reader: StateReader, ns: number, json: Uint8Array): Position | undefined {
  const id = encodeUtf8(idOfObject(json));
  const row = reader.get(headKey(ns, id, 0, id.length));
  if (!row) return undefined;
  const { commitSeq: seq, operation } = new HeadRow(row);
  return isInHistory(reader, ns, { seq, operation }, json) ? { seq, operation } : undefined;
}

function isInHistory(reader: StateReader, ns: number, position: Position, json: Uint8Array): boolean {
  const stored = jsonInHistory(reader, ns, position);
  return stored !== undefined && equalBytes(stored, json);
}

function jsonOf(reader: StateReader, ns: number, position: Position): Uint8Array {
  const stored = jsonInHistory(reader, ns, position) ?? reader.get(keyOf(ns, position));
  if (!stored?.length) throw new Error(`missing result at commit position ${position.seq}`);
  return stored;
}

function jsonInHistory(
  reader: StateReader,
  ns: number,
  { seq, operation }: Position,
): Uint8Array | undefined {
  const row = reader.get(changeKey(ns, seq, operation));
  return row && new ChangeRow(row).json;
}

function keyOf(ns: number, { seq, operation }: Position): Uint8Array {
  return joinKey(namespacePrefix(Table.recordVersions, ns), positionBytes(seq, operation));
}
