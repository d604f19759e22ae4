// An idempotency record refers to the version of a large result instead of containing it. Each such version has a row in
// `Table.recordVersions`. That row is empty while the history has the version, and takes over its JSON afterwards.
import type { CommandOutcome, OperationResult } from '#contracts';
import { ChangeRow } from '../rows/change-row';
import { NO_VALUE, Table } from '../store/format';
import { equalBytes } from '../store/key-map';
import { changeKey, joinKey, namespacePrefix, positionBytes } from '../store/keys';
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

/** An outcome in which the objects of `versions` are empty. */
export interface ShortOutcome {
  readonly outcome: CommandOutcome;
  readonly versions: readonly RecordVersion[];
}

/** A smaller object costs less than a further row. Logs are replayed, so another number needs new rules. */
const LEAST_BYTES = 2_048;

/** Replaces the large objects that a command has stored with references. */
export function referToVersions(rows: Overlay, ns: number, outcome: CommandOutcome): ShortOutcome {
  return withoutObjects(outcome, (json, position) => {
    if (json.length < LEAST_BYTES) return false;
    const stored = jsonInHistory(rows, ns, position);
    if (!stored || !equalBytes(stored, json) || rows.get(keyOf(ns, position))) return false;
    rows.put(keyOf(ns, position), NO_VALUE);
    return true;
  });
}

/** Shortens the replacement of a record's outcome, and releases the versions that it no longer has. */
export function referToRemaining(
  rows: Overlay,
  ns: number,
  replacement: CommandOutcome,
  versions: readonly RecordVersion[],
): ShortOutcome {
  const nameOf = ({ seq, operation }: Position): string => `${seq}/${operation}`;
  const unused = new Map(versions.map((version) => [nameOf(version), version]));
  const short = withoutObjects(replacement, (_, position) => unused.delete(nameOf(position)));
  releaseVersions(rows, ns, unused.values());
  return short;
}

export function releaseVersions(rows: Overlay, ns: number, versions: Iterable<RecordVersion>): void {
  for (const version of versions) rows.delete(keyOf(ns, version));
}

/** Reverses {@link referToVersions}. */
export function withVersions(reader: StateReader, ns: number, outcome: CommandOutcome): CommandOutcome {
  return mapObjects(outcome, (json, position) => {
    if (json.length > 0) return json;
    const stored = jsonInHistory(reader, ns, position) ?? reader.get(keyOf(ns, position));
    if (!stored?.length) throw new Error(`missing result at commit position ${position.seq}`);
    return stored;
  });
}

/** Must be called before a version leaves the history. */
export function keepForRecord(rows: Overlay, ns: number, position: Position): void {
  const key = keyOf(ns, position);
  const json = rows.get(key) && jsonInHistory(rows, ns, position);
  if (json) rows.put(key, json);
}

function withoutObjects(
  whole: CommandOutcome,
  isOmitted: (json: Uint8Array, position: Position) => boolean,
): ShortOutcome {
  const versions: RecordVersion[] = [];
  const outcome = mapObjects(whole, (json, position) => {
    if (!isOmitted(json, position)) return json;
    versions.push({ bytes: json.length, ...position });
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
