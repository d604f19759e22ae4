import type { CommitSeq } from '#contracts';
import { readDraft } from '../rows/fork-rows';
import { readNamespaceName } from '../rows/namespaces';
import type { Overlay } from '../store/overlay';
import {
  encodeOwnership,
  NOTHING_SKIPPED,
  readOwnership,
  ownershipKey,
  type SkippedRows,
  type Ownership,
} from '../rows/ownerships';

/** Maximum rows that a command skips. The next command continues, so that each one stays short. */
const MAX_SKIPPED = 4_096;

/**
 * Decides which rows an expire or compact command skips: those of namespaces that the group doesn't serve. Stores the
 * oldest skipped rows in the ownership, so that later commands don't visit them again. Also skips the drafts of forks.
 */
export class UnservedRows {
  private readonly ownerships = new Map<number, (Ownership & { readonly ns: string }) | undefined>();
  private readonly drafts = new Map<number, boolean>();
  private count = 0;

  constructor(
    private readonly rows: Overlay,
    private readonly servedOnly: boolean,
  ) {}

  get hasReachedLimit(): boolean {
    return this.count >= MAX_SKIPPED;
  }

  skip(number: number, row: Partial<SkippedRows>): boolean {
    if (!this.drafts.has(number)) this.drafts.set(number, readDraft(this.rows, number) !== undefined);
    if (this.drafts.get(number) === true) {
      this.count += 1;
      return true;
    }
    if (!this.servedOnly) return false;
    if (!this.ownerships.has(number)) this.ownerships.set(number, this.read(number));
    const ownership = this.ownerships.get(number);
    if (ownership === undefined) return false;
    this.count += 1;
    const before = ownership.skipped ?? NOTHING_SKIPPED;
    const skipped = {
      commitSeq: Math.min(before.commitSeq, row.commitSeq ?? before.commitSeq) as CommitSeq,
      expiresAtMs: Math.min(before.expiresAtMs, row.expiresAtMs ?? before.expiresAtMs),
    };
    if (skipped.commitSeq < before.commitSeq || skipped.expiresAtMs < before.expiresAtMs) {
      this.ownerships.set(number, { ...ownership, skipped });
      this.rows.put(ownershipKey(ownership.ns), encodeOwnership({ ...ownership, skipped }));
    }
    return true;
  }

  private read(number: number): (Ownership & { readonly ns: string }) | undefined {
    const ns = readNamespaceName(this.rows, number);
    const ownership = readOwnership(this.rows, ns);
    return ownership === undefined || ownership.state === 'owned' ? undefined : { ...ownership, ns };
  }
}
