import { ByteReader, decodeUtf8 } from '#codec';
import { ChangeRow } from '../rows/change-row';
import { readApplied } from '../rows/counters';
import { draftNumbers } from '../rows/fork-rows';
import { Table } from '../store/format';
import { HeadRow } from '../rows/head-row';
import { changeKey, namespaceNameKey, namespacePrefix, prefixRange, tableRange } from '../store/keys';
import { readNamespace } from '../rows/namespaces';
import type { StateReader } from '../store/state-reader';

/** The live objects of a state at one moment. A dump pins old data while it is open, so it must be closed. */
export interface ObjectDump {
  /**
   * Returns the next objects' JSON, as returned by a GET: about `maxBytes`, but at least one object. Empty at the
   * end.
   */
  next(maxBytes: number): readonly Uint8Array[];
  close(): void;
}

export interface DumpScope {
  /** Restricts the dump to this namespace. */
  readonly ns?: string;
  /**
   * Whether the group serves a namespace. Leftover rows of other namespaces are skipped. Defaults to all namespaces.
   */
  readonly isServed?: (ns: string) => boolean;
}

/**
 * Dumps the live objects as of this call: one namespace in id order, or all namespaces in the order of their
 * creation. Expiry is evaluated at the time of the last command.
 */
export function openDump(reader: StateReader, scope: DumpScope = {}): ObjectDump {
  const { lastTsMs } = readApplied(reader);
  const { ns, isServed = () => true } = scope;
  const only = ns === undefined ? undefined : readNamespace(reader, ns)?.number;
  if (ns !== undefined && only === undefined) return { next: () => [], close: () => undefined };
  const rangeOf = (table: number): ReturnType<typeof tableRange> =>
    only === undefined ? tableRange(table) : prefixRange(namespacePrefix(table, only));
  const heads = reader.scan(rangeOf(Table.heads))[Symbol.iterator]();
  // Pinned at the same moment as the heads, so that the versions exist even if they are compacted meanwhile.
  const versions = reader.pin(rangeOf(Table.changes));
  const names = reader.pin(tableRange(Table.namespaceNames));
  // A fork that is completed during the dump was incomplete when the scan was opened.
  const served = new Map(draftNumbers(reader).map((number): [number, boolean] => [number, false]));
  const isShown = (number: number): boolean => {
    let shown = served.get(number);
    if (shown === undefined) {
      const name = names.get(namespaceNameKey(number));
      served.set(number, (shown = name !== undefined && isServed(decodeUtf8(name))));
    }
    return shown;
  };
  const next = (maxBytes: number): readonly Uint8Array[] => {
    const found: Uint8Array[] = [];
    for (let bytes = 0; bytes < maxBytes;) {
      const row = heads.next();
      if (row.done === true) break;
      const [key, value] = row.value;
      const number = new ByteReader(key, 1).u32();
      if (!isShown(number)) continue;
      const head = new HeadRow(value);
      if (!head.isLive(lastTsMs)) continue;
      const version = versions.get(changeKey(number, head.commitSeq, head.operation));
      if (!version) throw new Error(`missing version at commit position ${head.commitSeq}`);
      found.push(new ChangeRow(version).json);
      bytes += head.jsonBytes;
    }
    return found;
  };
  const close = (): void => {
    heads.return?.();
    versions.close();
    names.close();
  };
  return { next, close };
}
