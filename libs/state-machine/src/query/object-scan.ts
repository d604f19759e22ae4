import { decodeUtf8 } from '#codec';
import type { CommitSeq, ScannedObject, WhereCondition } from '#contracts';
import { ChangeRow } from '../rows/change-row';
import { readApplied } from '../rows/counters';
import { Table } from '../store/format';
import { HeadRow } from '../rows/head-row';
import { changeKey, headKey, namespacePrefix, prefixRange } from '../store/keys';
import { readNamespace } from '../rows/namespaces';
import type { ObjectConditions } from '../planner/object-filter';
import { chooseAccessPath, searchFor } from '../planner/query-planner';
import { ComparedObject } from '../where/compared-object';
import type { StateReader } from '../store/state-reader';

/**
 * Bytes that each object adds to a page besides its JSON, even if it doesn't match. A scan with a selective filter
 * therefore pauses, too.
 */
const OBJECT_BYTES = 64;

/** A scan pins old data while it is open, so it must be closed. */
export interface ObjectScan {
  /** The commit position of the scanned state. */
  readonly position: CommitSeq;
  /** Whether all objects have been read. Until then, {@link next} may return none if few match. */
  readonly exhausted: boolean;
  /** Returns the next objects in id order, about `maxBytes`. */
  next(maxBytes: number): readonly ScannedObject[];
  close(): void;
}

export interface ScanConditions extends ObjectConditions {
  readonly where?: readonly WhereCondition[];
}

/** Scans the matching live objects, as of this call. Expiry is evaluated at the time of the last command. */
export function openScan(reader: StateReader, ns: string, conditions: ScanConditions): ObjectScan {
  const { commitSeq: position, lastTsMs } = readApplied(reader);
  const namespace = readNamespace(reader, ns);
  if (!namespace) return { position, exhausted: true, next: () => [], close: () => undefined };
  const { number } = namespace;
  // Without conditions on bodies, the planner selects the heads or the index of one label. Both have a single prefix.
  const search = searchFor(namespace, conditions, {});
  const { filter } = search;
  const { rows } = chooseAccessPath(reader, search).source;
  const where = conditions.where ?? [];
  const allHeads = namespacePrefix(Table.heads, number);
  const index = rows.kind === 'values' ? rows.prefixes[0] : undefined;
  const prefix = index ?? allHeads;
  const ids = reader.scan(filter.keys(prefix))[Symbol.iterator]();
  // Pinned at the same moment as the ids, so that the rows exist even if they are replaced or compacted during the scan.
  const heads = index && reader.pin(filter.keys(allHeads));
  const versions = reader.pin(prefixRange(namespacePrefix(Table.changes, number)));
  let exhausted = false;
  const next = (maxBytes: number): ScannedObject[] => {
    const found: ScannedObject[] = [];
    for (let bytes = 0; bytes < maxBytes; bytes += OBJECT_BYTES) {
      const row = ids.next();
      if (row.done) {
        exhausted = true;
        break;
      }
      const id = row.value[0].subarray(prefix.length);
      const stored = heads ? heads.get(headKey(number, id, 0, id.length)) : row.value[1];
      if (!stored) throw new Error(`an index of the namespace ${ns} has a row without an object`);
      const head = new HeadRow(stored);
      if (!head.isLive(lastTsMs) || !filter.matchesLabels(head.labels)) continue;
      const { commitSeq } = head;
      const version = versions.get(changeKey(number, commitSeq, head.operation));
      if (!version) throw new Error(`missing version at commit position ${commitSeq}`);
      const { tsMs, json, body } = new ChangeRow(version);
      const object = new ComparedObject(json, where, body.start);
      if (object.meets(where)) found.push({ id: decodeUtf8(id), commitSeq, tsMs, json });
      bytes += Math.max(json.length, object.workBytes);
    }
    return found;
  };
  const close = (): void => {
    ids.return?.();
    heads?.close();
    versions.close();
  };
  return {
    position,
    get exhausted() {
      return exhausted;
    },
    next,
    close,
  };
}
