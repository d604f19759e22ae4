import { decodeUtf8 } from '#codec';
import type { Applied, ForgetCommand, ForgottenNamesCommand } from '#contracts';
import type { BatchState, OpenNamespace } from '../batch/batch-state';
import { dropRow } from '../moves/apply-drop-namespace';
import { recordForgotten, storeForgotten } from '../rows/forgotten-names';
import { NOTHING_SKIPPED, ownershipKey, readOwnership } from '../rows/ownerships';
import { unchanged } from '../rows/rejection';
import { NAMESPACE_TABLES, Table } from '../store/format';
import { namespaceNameKey, namespacePrefix, prefixRange, recordTotalsKey } from '../store/keys';
import { ROW_BYTES, type Steps } from '../store/steps';

/** The other two tables have one row for each namespace, which stays after its data. */
const DATA_TABLES = NAMESPACE_TABLES.filter(
  (table) => table !== Table.fieldIndexes && table !== Table.recordTotals,
);

/** Deletes the rows and names of the namespaces from which the current command has removed the last data. */
export function* forgetEmptied(state: BatchState): Steps<void> {
  const numbers = [...state.emptied];
  state.emptied.clear();
  for (const number of numbers) {
    if (state.takePause()) yield;
    const name = state.rows.get(namespaceNameKey(number));
    const ns = name && state.namespace(decodeUtf8(name));
    if (ns && !hasData(state, ns)) forgetNamespace(state, ns);
  }
}

export function applyForget(state: BatchState, { ns, generation }: ForgetCommand): Applied {
  const ownership = readOwnership(state.rows, ns);
  if (ownership?.generation === generation) {
    const { counters } = state;
    const { commitSeq, expiresAtMs } = ownership.skipped ?? NOTHING_SKIPPED;
    if (commitSeq < counters.historyFrom) counters.historyFrom = commitSeq;
    state.leaveDue({ expiresAtMs });
    state.rows.delete(ownershipKey(ns));
    state.ownershipsChanged = true;
    const namespace = state.namespace(ns);
    if (namespace) state.noteEmptied(namespace.number);
  }
  return unchanged({ kind: 'done', commitSeq: state.counters.commitSeq, results: [] });
}

export function* applyForgottenNames(state: BatchState, { names }: ForgottenNamesCommand): Steps<Applied> {
  const { rows, counters } = state;
  for (const name of names) {
    if (state.takePause()) yield;
    storeForgotten(rows, name);
    // The next change of this name must be above its last one.
    if (name.commitSeq > counters.commitSeq) counters.commitSeq = name.commitSeq;
  }
  return unchanged({ kind: 'done', commitSeq: counters.commitSeq, results: [] });
}

/** The namespace must have no data. Positions belong to the group, so a later namespace of this name repeats none. */
export function forgetNamespace(state: BatchState, ns: OpenNamespace): void {
  const { rows } = state;
  const { number } = ns;
  const totalsKey = recordTotalsKey(number);
  const totals = rows.get(totalsKey);
  if (totals) dropRow(rows, { table: Table.recordTotals, number }, [totalsKey, totals]);
  rows.delete(namespacePrefix(Table.fieldIndexes, number));
  state.dropNamespace(ns);
  if (ns.commitSeq > 0) recordForgotten(rows, ns.name, ns.commitSeq);
}

function hasData(state: BatchState, { number, changes }: OpenNamespace): boolean {
  if (changes > 0) return true;
  state.workBytes += DATA_TABLES.length * ROW_BYTES;
  return DATA_TABLES.some((table) => {
    const [row] = state.rows.scan({ limit: 1, ...prefixRange(namespacePrefix(table, number)) });
    return row !== undefined;
  });
}
