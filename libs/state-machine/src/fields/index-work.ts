import type { BuildCommand } from '#contracts';
import { ChangeRow } from '../rows/change-row';
import { readFieldIndexes } from '../rows/field-indexes';
import { changeFieldRows } from '../rows/field-rows';
import { HeadRow } from '../rows/head-row';
import { readNamespace } from '../rows/namespaces';
import { Table } from '../store/format';
import { changeKey, namespacePrefix, prefixRange } from '../store/keys';
import { Overlay } from '../store/overlay';
import type { StateReader, WriteSet } from '../store/state-reader';

/** The rows that one step of a build adds, and the number of such steps for the whole namespace. */
export interface IndexWork {
  readonly rows: WriteSet['puts'];
  readonly steps: number;
}

/** Estimates the work of the unfinished indexes of a namespace from its first objects. Stores nothing. */
export function sampleIndexWork(reader: StateReader, { ns, limit, limitBytes }: BuildCommand): IndexWork {
  const namespace = readNamespace(reader, ns);
  if (namespace === undefined) return { rows: [], steps: 0 };
  const { number } = namespace;
  const building = readFieldIndexes(reader, number).filter(({ state }) => state === 'building');
  const prefix = namespacePrefix(Table.heads, number);
  const rows = new Overlay(reader);
  let objects = 0;
  let bytes = 0;
  for (const [key, value] of reader.scan({ ...prefixRange(prefix), limit })) {
    if (bytes >= limitBytes) break;
    const head = new HeadRow(value);
    const version = reader.get(changeKey(number, head.commitSeq, head.operation));
    const object = { rows, ns: number, id: key.slice(prefix.length) };
    changeFieldRows(object, building, undefined, version && new ChangeRow(version));
    objects += 1;
    bytes += head.jsonBytes;
  }
  return { rows: rows.writeSet().puts, steps: Math.ceil(namespace.objects / Math.max(1, objects)) };
}
