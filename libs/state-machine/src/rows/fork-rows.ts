// The rows of FORMAT.md, "Forks".
import { ByteReader, compareBytes, decodeUtf8, encodeUtf8 } from '#codec';
import {
  type CopiedTotals,
  type ForkLink,
  type ForkSource,
  type NamespaceOrigin,
  TENANCY_KEY,
} from '#contracts';
import { Table } from '../store/format';
import { joinKey, leaseKey, namespacePrefix, prefixRange, tableRange } from '../store/keys';
import { type NamespaceRow, readNamespace } from './namespaces';
import { readRules, Rules } from './rules-row';
import type { Overlay } from '../store/overlay';
import type { StateReader } from '../store/state-reader';

/** A namespace number without a name. From `dueMs` on, expire commands remove its rows. */
export interface DraftRow {
  readonly dueMs: number;
  /** The name of the target. */
  readonly ns: string;
  /** Absent once the draft is discarded. */
  readonly fork?: UnfinishedFork;
  /** The next row to remove; `rest` is base64url. */
  readonly next?: { readonly table: number; readonly rest: string };
}

export interface UnfinishedFork {
  readonly id: string;
  readonly source: ForkSource;
  readonly indexes: readonly string[];
  readonly beganMs: number;
  readonly pieces: number;
  readonly copied: CopiedTotals;
  readonly objectBytes: number;
  /** The draft has the receipts of its target with lower ids. */
  readonly nextReceipt?: number;
}

/** The record of a fork in its origin. */
export interface LinkRow {
  readonly mergedSeq: number;
  /** The erasures of the origin up to this position had removed their data when the copy began. 0 without any. */
  readonly settledSeq: number;
}

export function encodeForkRow(row: DraftRow | NamespaceOrigin | LinkRow | number): Uint8Array {
  return encodeUtf8(JSON.stringify(row));
}

function decodeForkRow(row: Uint8Array | undefined): unknown {
  return row && JSON.parse(decodeUtf8(row));
}

export function readDraft(reader: StateReader, ns: number): DraftRow | undefined {
  return decodeForkRow(reader.get(namespacePrefix(Table.drafts, ns))) as DraftRow | undefined;
}

export function draftNumbers(reader: StateReader): readonly number[] {
  return Array.from(reader.scan(tableRange(Table.drafts)), ([key]) => new ByteReader(key, 1).u32());
}

/** Whether an incomplete fork to a namespace, or the history that a fork replaced, still has rows. */
export function hasDraft(reader: StateReader, ns: string): boolean {
  return namesWithDrafts(reader).has(ns);
}

export function namesWithDrafts(reader: StateReader): ReadonlySet<string> {
  const rows = reader.scan(tableRange(Table.drafts));
  return new Set(Array.from(rows, ([, row]) => (decodeForkRow(row) as DraftRow).ns));
}

export function readOrigin(reader: StateReader, ns: number): NamespaceOrigin | undefined {
  return decodeForkRow(reader.get(namespacePrefix(Table.origins, ns))) as NamespaceOrigin | undefined;
}

export function linkKey(ns: number, fork: string): Uint8Array {
  return joinKey(namespacePrefix(Table.forkLinks, ns), encodeUtf8(fork));
}

export function readLink(reader: StateReader, ns: number, fork: string): LinkRow | undefined {
  const row = reader.get(linkKey(ns, fork));
  return row && decodeLink(row);
}

/** Without an erasure, the row has the form that earlier releases read. */
export function writeLink(rows: Overlay, ns: number, fork: string, link: LinkRow): void {
  rows.put(linkKey(ns, fork), encodeForkRow(link.settledSeq === 0 ? link.mergedSeq : link));
}

function decodeLink(row: Uint8Array): LinkRow {
  const link = decodeForkRow(row) as LinkRow | number;
  return typeof link === 'number' ? { mergedSeq: link, settledSeq: 0 } : link;
}

export function readLinks(
  reader: StateReader,
  { ns, ...page }: { readonly ns: string; readonly from?: string; readonly limit: number },
): readonly ForkLink[] {
  const number = readNamespace(reader, ns)?.number;
  return number === undefined ? [] : readLinksOf(reader, number, page);
}

export function readLinksOf(
  reader: StateReader,
  number: number,
  { from = '', limit }: { readonly from?: string; readonly limit: number },
): readonly ForkLink[] {
  const prefix = linkKey(number, '');
  const rows = reader.scan({ gte: linkKey(number, from), lt: prefixRange(prefix).lt, limit });
  return Array.from(rows, ([key, row]) => ({
    ns: decodeUtf8(key, prefix.length),
    mergedSeq: decodeLink(row).mergedSeq,
  }));
}

/** Whether a namespace has no objects, streams or leases, so that a fork can replace it. */
export function isEmpty(reader: StateReader, { number, objects }: NamespaceRow): boolean {
  const hasRows = (table: number): boolean =>
    [...reader.scan({ ...prefixRange(namespacePrefix(table, number)), limit: 1 })].length > 0;
  if (objects > 0 || hasRows(Table.streams)) return false;
  // The server's own lease never expires.
  const tenancy = leaseKey(number, encodeUtf8(TENANCY_KEY));
  const leases = reader.scan({ ...prefixRange(namespacePrefix(Table.leases, number)), limit: 2 });
  if ([...leases].some(([key]) => compareBytes(key, tenancy) !== 0)) return false;
  // Under earlier rules, a fork didn't keep the erasures of its target.
  return readRules(reader) >= Rules.budget || ![Table.erasures, Table.erasureReceipts].some(hasRows);
}
