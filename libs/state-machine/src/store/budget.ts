// The one limit of the work of a log entry; see docs/adr/0210-commit-budget.md. Logs are replayed, so a change of any
// number here needs a new version of the rules.
import { sizedLength } from '#codec';
import { Table } from './format';
import { readWork, ROW_BYTES } from './steps';

/** Work that can continue in a later entry stops here. In the unit of `STEP_BYTES`. */
export const SHARE_BYTES = 4_194_304;
/** An entry that passes one of these is rejected whole. They are far above the largest step that can't be divided. */
export const MOST_BYTES = 268_435_456;
export const MOST_CHANGES = 32_768;

export class OverBudget extends Error {
  constructor(reason: string) {
    super(reason);
    this.name = 'OverBudget';
  }
}

/**
 * Counts the work of one entry. `Overlay` reports every row that is read or written, and `BatchState` every change, so a
 * command that never looks at its budget is still limited. The counts are the same on every replica, however the log is
 * split into batches. Outside an entry, and before a group has the rules of the budget, nothing is counted.
 */
export class Budget {
  isOn = false;
  private spentBytes = 0;
  private changes = 0;
  private shareEndBytes = SHARE_BYTES;
  private mostBytes = MOST_BYTES;

  begin(isOn: boolean): void {
    this.isOn = isOn;
    this.spentBytes = 0;
    this.changes = 0;
    this.shareEndBytes = SHARE_BYTES;
    this.mostBytes = MOST_BYTES;
  }

  end(): void {
    this.begin(false);
  }

  /** Whether the command must leave its remaining work to a later one. */
  get isSpent(): boolean {
    return this.leftBytes <= 0;
  }

  get leftBytes(): number {
    return this.shareEndBytes - this.spentBytes;
  }

  /** Begins a new share, for a further stage of the entry that must make progress whatever the earlier ones have cost. */
  renew(): void {
    this.shareEndBytes = this.spentBytes + SHARE_BYTES;
  }

  /** Only for compaction, which can't remove a part of a commit, and would fill the disk if it were rejected. */
  allowAnySize(): void {
    this.mostBytes = Infinity;
  }

  /** Throws {@link OverBudget}. */
  spend(bytes: number): void {
    if (!this.isOn) return;
    this.spentBytes += bytes;
    if (this.spentBytes > this.mostBytes)
      throw new OverBudget(`it would read and write more than ${MOST_BYTES} bytes`);
  }

  countChange(): void {
    if (this.isOn && ++this.changes > MOST_CHANGES)
      throw new OverBudget(`it would change more than ${MOST_CHANGES} objects`);
  }

  countRead(key: Uint8Array, value: Uint8Array | undefined): void {
    const table = key[0];
    // A batch reads these rows only for the first of its entries that needs them.
    if (table === Table.namespaces || table === Table.fieldIndexes) return;
    if (isPaidWithRun(key)) return;
    this.spend(hasEqualValues(table) ? readWork(value) : ROW_BYTES);
  }

  countWrite(key: Uint8Array, value?: Uint8Array): void {
    const table = key[0];
    // The host may derive these rows itself, so `BatchState` counts them with their object.
    if (table === Table.typeIndex || table === Table.tagIndex) return;
    if (isPaidWithRun(key)) return;
    this.spend(value && hasEqualValues(table) ? ROW_BYTES + value.length : ROW_BYTES);
  }
}

/** A run is only read or deleted at a price that includes the last row of its timeline. Its further pages count. */
function isPaidWithRun(key: Uint8Array): boolean {
  if (key[0] !== Table.timelines) return false;
  // The id follows the table and the namespace, after a varint of one or two bytes. An overlay accepts any key.
  const low = key[5] ?? 0;
  const idBytes = low < 0x80 ? low : low - 0x80 + 0x80 * (key[6] ?? 0);
  return key.length === 5 + sizedLength(idBytes);
}

/** Idempotency records contain the texts of rejections, which can differ between the releases of two replicas. */
function hasEqualValues(table: number | undefined): boolean {
  return table !== Table.idempotencyRecords;
}
