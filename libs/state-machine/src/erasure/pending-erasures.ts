import { ByteReader, decodeUtf8 } from '#codec';
import { readApplied } from '../rows/counters';
import {
  decodeErasure,
  type Erasure,
  erasureKey,
  hasErasedNothing,
  hasUnscannedRows,
} from '../rows/erasure-rows';
import { namesWithDrafts } from '../rows/fork-rows';
import { type NamespaceRow, readNamespace } from '../rows/namespaces';
import { Table } from '../store/format';
import { namespaceNameKey, tableRange } from '../store/keys';
import type { StateReader } from '../store/state-reader';

export interface PendingErasure {
  readonly ns: string;
  readonly number: number;
  /** Without its filter and its forks, which can be large. */
  readonly erasure: Erasure;
  /** Whether it has matched nothing that any file of this cluster has stored. */
  readonly isEmpty: boolean;
  /** Whether it waits for a fork or an index of its namespace. */
  readonly isBlocked: boolean;
}

/** Returns the erasures of a group that are in progress, by namespace and oldest first. */
export function pendingErasures(
  reader: StateReader,
  { after, limit }: { readonly after?: PendingErasure | undefined; readonly limit?: number } = {},
): readonly PendingErasure[] {
  const counters = readApplied(reader);
  const gte = erasureKey(Table.erasures, after?.number ?? 0, after ? after.erasure.id + 1 : 0);
  const found: PendingErasure[] = [];
  let namespace: ErasingNamespace | undefined;
  let drafts: ReadonlySet<string> | undefined;
  for (const [key, value] of reader.scan({ ...tableRange(Table.erasures), gte })) {
    const number = new ByteReader(key, 1).u32();
    drafts ??= namesWithDrafts(reader);
    if (namespace?.number !== number) namespace = erasingNamespace(reader, number, drafts);
    if (namespace === undefined) continue;
    const { ns, row, isBlocked } = namespace;
    const erasure = { ...decodeErasure(value), filter: undefined, forks: undefined };
    found.push({ ns, number, erasure, isBlocked, isEmpty: hasErasedNothing(erasure, row, counters) });
    if (found.length === limit) break;
  }
  return found;
}

interface ErasingNamespace extends Pick<PendingErasure, 'ns' | 'number' | 'isBlocked'> {
  readonly row: NamespaceRow | undefined;
}

function erasingNamespace(
  reader: StateReader,
  number: number,
  drafts: ReadonlySet<string>,
): ErasingNamespace | undefined {
  const name = reader.get(namespaceNameKey(number));
  if (name === undefined) return undefined;
  const ns = decodeUtf8(name);
  return {
    ns,
    number,
    row: readNamespace(reader, ns),
    isBlocked: hasUnscannedRows(reader, ns, number, drafts),
  };
}
