import type { MemberId, Term } from '#contracts';

/** A voter gets no further automatic transfer for this many election timeouts after one that it did not complete. */
const RESTING_ELECTIONS = 10;

/** The transfers of leadership that a replica has begun. Writes wait during each, so a failed one is not repeated at once. */
export class TransferAttempts {
  private readonly begun = new Map<MemberId, { readonly term: Term; readonly tick: number }>();
  private ticks = 0;

  constructor(private readonly electionTimeoutTicks: number) {}

  tick(): void {
    this.ticks++;
  }

  begin(to: MemberId, term: Term): void {
    if (this.electionsSince(to, term) >= RESTING_ELECTIONS) this.begun.set(to, { term, tick: this.ticks });
  }

  /** A transfer that succeeds begins a new term within an election timeout. */
  hasFailed(to: MemberId, term: Term): boolean {
    const elections = this.electionsSince(to, term);
    return elections >= 1 && elections < RESTING_ELECTIONS;
  }

  private electionsSince(to: MemberId, term: Term): number {
    const begun = this.begun.get(to);
    return begun?.term === term ? (this.ticks - begun.tick) / this.electionTimeoutTicks : Infinity;
  }
}
