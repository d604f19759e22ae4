import { ByteReader, decodeUtf8 } from '#codec';
import { decodeErasure } from '../rows/erasure-rows';
import { decodeOwnership } from '../rows/ownerships';
import { RowsOfNamespace } from '../snapshots/rows-of-namespace';
import { Table } from '../store/format';
import { tableRange } from '../store/keys';
import type { StateReader } from '../store/state-reader';

const STEP_ROWS = 256;

/** Finds the rows of any number of namespaces in one pass over a snapshot, from front to back. */
export class NamespacesInSnapshot extends RowsOfNamespace {
  private readonly unserved = new Set<string>();
  private readonly withFilter = new Set<string>();
  /** For each namespace that is being removed, its number since the start of the removal. */
  private readonly removing = new Map<string, number>();

  hasRows(ns: string): boolean {
    return this.found.has(ns);
  }

  /** False if the rows are being copied into the group or removed from it, and so may be inconsistent. */
  isServed(ns: string): boolean {
    return !this.unserved.has(ns);
  }

  /** Whether the snapshot has an erasure of the namespace that still contains its filter. */
  hasFilter(ns: string): boolean {
    return this.withFilter.has(ns);
  }

  /** Whether a row records a removal in progress. Such rows have no data of their namespace. */
  isOfRemoval(key: Uint8Array): boolean {
    const ns = this.ownerOf(key);
    const number = ns === undefined || !this.isServed(ns) ? undefined : this.removing.get(ns);
    if (number === undefined) return false;
    if (key[0] === Table.namespaces) return true;
    return (key[0] === Table.namespaceNames || key[0] === Table.erasures) && numberIn(key) === number;
  }

  /** Learns from the few tables that {@link learn} needs, instead of all rows. Yields after each bounded step. */
  *search(state: StateReader): Generator<void, void> {
    if (this.names.size === 0) return;
    let rows = 0;
    for (const table of [Table.namespaceNames, Table.ownerships, Table.erasures, Table.drafts]) {
      for (const [key, value] of state.scan(tableRange(table))) {
        this.learn(key, value);
        if (++rows % STEP_ROWS === 0) yield;
      }
    }
  }

  override learn(key: Uint8Array, value: Uint8Array): void {
    super.learn(key, value);
    if (key[0] === Table.ownerships) {
      const ns = decodeUtf8(key, 1);
      if (this.names.has(ns) && !['owned', 'frozen'].includes(decodeOwnership(value).state))
        this.unserved.add(ns);
    } else if (key[0] === Table.erasures) {
      const ns = this.ownerOf(key);
      if (ns === undefined) return;
      const { filter, isRemoval } = decodeErasure(value);
      if (filter !== undefined) this.withFilter.add(ns);
      if (isRemoval) this.removing.set(ns, numberIn(key));
    }
  }
}

function numberIn(key: Uint8Array): number {
  return new ByteReader(key, 1).u32();
}
