// The logged point from which on a group applies the rules of runs to direct writes; see docs/adr/0205-runs.md.
import type { BatchState } from '../batch/batch-state';
import { Table } from '../store/format';
import type { StateReader } from '../store/state-reader';

const RULES_KEY = Uint8Array.of(Table.runRules);

export function hasRunRules(reader: StateReader): boolean {
  return reader.get(RULES_KEY) !== undefined;
}

export function beginRules({ rows }: BatchState): void {
  if (!hasRunRules(rows)) rows.put(RULES_KEY, Uint8Array.of(1));
}
