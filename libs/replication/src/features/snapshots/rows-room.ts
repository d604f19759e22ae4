import type { Reservation } from '../../disk/disk-account';

/**
 * The room for the files of rows of one snapshot. It begins with an estimate, which is made before the groups name the
 * snapshot. A state may grow until then, or only arrive on this node, so each part reserves its missing bytes.
 */
export class RowsRoom {
  /** Each reservation covers the written bytes from `fromBytes` on. */
  private readonly shares: { readonly reservation: Reservation; readonly fromBytes: number }[];
  private expectedBytes = 0;
  private isReleased = false;

  constructor(
    estimate: Reservation,
    private reservedBytes: number,
    private readonly reserve: (bytes: number) => Promise<Reservation>,
  ) {
    this.shares = [{ reservation: estimate, fromBytes: 0 }];
  }

  /** Resolves once there is room for one more part of this size. Rejects with `noRoom`. */
  async expect(bytes: number): Promise<void> {
    const fromBytes = this.reservedBytes;
    this.expectedBytes += bytes;
    if (this.isReleased || this.expectedBytes <= fromBytes) return;
    this.reservedBytes = this.expectedBytes;
    this.shares.push({ reservation: await this.reserve(this.expectedBytes - fromBytes), fromBytes });
    if (this.isReleased) this.release();
  }

  /** See {@link Reservation.wrote}. */
  wrote(totalBytes: number): void {
    for (const { reservation, fromBytes } of this.shares)
      if (totalBytes >= fromBytes) reservation.wrote(totalBytes - fromBytes);
  }

  release(): void {
    this.isReleased = true;
    for (const { reservation } of this.shares) reservation.release();
  }
}
