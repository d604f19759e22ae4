import { ByteReader, decodeUtf8, encodeUtf8 } from '#codec';
import type { ObjectVersion, ClaimFilter, ErrorExtras } from '#contracts';
import { readApplied } from '../rows/counters';
import { ExpiryKind, Table } from '../store/format';
import { HeadRow, readLabels } from '../rows/head-row';
import { headKey, readExpiryKey } from '../store/keys';
import { heldLease } from '../rows/lease-row';
import { readNamespace } from '../rows/namespaces';
import { ObjectFilter } from '../planner/object-filter';
import { candidates, chooseAccessPath } from '../planner/query-planner';
import { mayScan, readVersion, scanLimitReason, searchOf } from '../query/matches';
import { costOf, meets } from '../where/where';
import type { StateReader, WriteSet } from '../store/state-reader';

/** Limits of one page, so that the search never blocks the event loop for long. */
const PAGE_ROWS = 1_000;
const PAGE_COST = 1_048_576;
const PREFIX_BYTES = 5;

/** A free object and the size of its JSON. */
export interface FreeObject extends ObjectVersion {
  readonly jsonBytes: number;
}

export type FreePage =
  | {
      readonly kind: 'page';
      /** Ids of free objects, in order. */
      readonly ids: readonly string[];
      /** The last id that was examined; `undefined` if no object follows. */
      readonly through: string | undefined;
    }
  | { readonly kind: 'rejected'; readonly detail: string; readonly extras: ErrorExtras };

/**
 * Finds objects that match a filter and are free: due and not leased. Like reads, it uses the time of the last command.
 */
export class FreeObjects {
  private readonly conditions: ObjectFilter;

  constructor(
    private readonly ns: string,
    private readonly filter: ClaimFilter,
  ) {
    this.conditions = new ObjectFilter(filter);
  }

  /** Returns an object if it is free and matches. */
  find(reader: StateReader, id: string): FreeObject | undefined {
    const namespace = readNamespace(reader, this.ns);
    if (namespace === undefined) return undefined;
    const idBytes = encodeUtf8(id);
    const row = reader.get(headKey(namespace.number, idBytes, 0, idBytes.length));
    const head = row && new HeadRow(row);
    const nowMs = readApplied(reader).lastTsMs;
    if (!head || !this.isFree(reader, namespace.number, { id: idBytes, head }, nowMs)) return undefined;
    return { id, commitSeq: head.commitSeq, jsonBytes: head.jsonBytes };
  }

  /** Returns the next free objects after an id, at most `limit`. */
  page(reader: StateReader, after: string | undefined, limit: number): FreePage {
    const namespace = readNamespace(reader, this.ns);
    if (namespace === undefined) return { kind: 'page', ids: [], through: undefined };
    const { number } = namespace;
    const search = searchOf(reader, namespace, {
      kind: 'query',
      ns: this.ns,
      ...this.filter,
      order: 'id',
      limit,
    });
    const access = chooseAccessPath(reader, search);
    if (!mayScan(reader, search, access)) {
      const errors = [{ field: 'filter.where', reason: scanLimitReason(search, access) }];
      return { kind: 'rejected', detail: `filter.where: ${errors[0]?.reason}`, extras: { errors } };
    }
    const nowMs = readApplied(reader).lastTsMs;
    const costPerByte = costOf(search.where);
    const ids: string[] = [];
    const from = after === undefined ? undefined : encodeUtf8(after);
    let rows = 0;
    let cost = 0;
    for (const { id, head } of candidates(reader, search, access, from, { rows: 0 })) {
      if (head === undefined) continue;
      if (this.isFree(reader, number, { id, head }, nowMs)) ids.push(decodeUtf8(id));
      cost += costPerByte * head.jsonBytes;
      if (++rows === PAGE_ROWS || ids.length === limit || cost >= PAGE_COST)
        return { kind: 'page', ids, through: decodeUtf8(id) };
    }
    return { kind: 'page', ids, through: undefined };
  }

  private isFree(
    reader: StateReader,
    ns: number,
    { id, head }: { readonly id: Uint8Array; readonly head: HeadRow },
    nowMs: number,
  ): boolean {
    const { where, typePrefix } = this.filter;
    if (!head.isLive(nowMs) || head.notBeforeMs > nowMs) return false;
    if (!this.conditions.matchesId(id) || !this.conditions.matchesLabels(head.labels)) return false;
    if (typePrefix !== undefined && !readLabels(head.labels).type.startsWith(typePrefix)) return false;
    if (heldLease(reader, ns, id, nowMs) !== undefined) return false;
    if (where === undefined || where.length === 0) return true;
    const { json, body } = readVersion(reader, ns, head);
    return meets(json, body.start, where);
  }
}

/** A change that can make objects free or end that. `ns` is the number of a namespace in its group. */
export type ClaimSignal =
  | { readonly kind: 'object'; readonly ns: number; readonly id: Uint8Array }
  /** A namespace got its number. */
  | { readonly kind: 'namespace'; readonly ns: number; readonly name: string };

/** Yields the objects that a write to the state changed, leased, released or made due, and the new namespaces. */
export function* claimSignals({ puts, deletes }: WriteSet): Generator<ClaimSignal> {
  for (const [key, value] of puts) {
    if (isObjectOrLease(key)) yield signalOf(key);
    else if (key[0] === Table.namespaceNames)
      yield { kind: 'namespace', ns: new ByteReader(key, 1).u32(), name: decodeUtf8(value) };
  }
  for (const key of deletes) {
    if (isObjectOrLease(key)) yield signalOf(key);
    if (key[0] !== Table.expiryIndex) continue;
    const { kind, ns, id } = readExpiryKey(key);
    if (kind === ExpiryKind.notBefore) yield { kind: 'object', ns, id };
  }
}

function isObjectOrLease(key: Uint8Array): boolean {
  return key[0] === Table.heads || key[0] === Table.leases;
}

function signalOf(key: Uint8Array): ClaimSignal {
  return { kind: 'object', ns: new ByteReader(key, 1).u32(), id: key.subarray(PREFIX_BYTES) };
}
