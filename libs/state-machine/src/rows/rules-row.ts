// The version of the rules by which a group applies its commands. It changes at a point in the log, so that all replicas,
// and every later replay, apply each entry in the same way.
import { Table } from '../store/format';
import type { Overlay } from '../store/overlay';
import type { StateReader } from '../store/state-reader';

/** Each version includes the earlier ones. */
export const Rules = {
  none: 0,
  /** Direct writes of runs are repaired; see docs/adr/0205-runs.md. The first command of runs begins these rules. */
  runs: 1,
  /** Each entry has a budget; see docs/adr/0210-commit-budget.md. */
  budget: 2,
  /** Runs count the deaths of their workers, and a retry can discard outcomes; see docs/adr/0275-errors-in-handlers.md. */
  runErrors: 3,
} as const;

export const NEWEST_RULES = Rules.runErrors;

const RULES_KEY = Uint8Array.of(Table.rules);

export function readRules(reader: StateReader): number {
  return reader.get(RULES_KEY)?.[0] ?? Rules.none;
}

export function hasRunRules(reader: StateReader): boolean {
  return readRules(reader) >= Rules.runs;
}

export function writeRules(rows: Overlay, version: number): void {
  if (version > NEWEST_RULES)
    throw new Error(`a newer release wrote it (rules of version ${version}); upgrade this node`);
  rows.put(RULES_KEY, Uint8Array.of(version));
}
