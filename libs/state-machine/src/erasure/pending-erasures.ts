import { readApplied } from '../rows/counters';
import {
  type Erasure,
  hasErasedNothing,
  hasUnscannedRows,
  nextErasingNamespace,
  readErasures,
} from '../rows/erasure-rows';
import { readNamespace } from '../rows/namespaces';
import type { StateReader } from '../store/state-reader';

export interface PendingErasure {
  readonly ns: string;
  readonly erasure: Erasure;
  /** Whether it has matched nothing that any file of this cluster has stored. */
  readonly isEmpty: boolean;
  /** Whether it waits for a fork or an index of its namespace. */
  readonly isBlocked: boolean;
}

/** Returns the erasures of a group that are in progress. */
export function pendingErasures(reader: StateReader): readonly PendingErasure[] {
  const all: PendingErasure[] = [];
  for (
    let next = nextErasingNamespace(reader, 0);
    next;
    next = nextErasingNamespace(reader, next.number + 1)
  ) {
    const { ns, number } = next;
    if (ns === undefined) continue;
    const row = readNamespace(reader, ns);
    const isBlocked = hasUnscannedRows(reader, ns, number);
    for (const erasure of readErasures(reader, number))
      all.push({ ns, erasure, isBlocked, isEmpty: hasErasedNothing(erasure, row, readApplied(reader)) });
  }
  return all;
}
