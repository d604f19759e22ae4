import type { TransferWindow } from '../../group/catch-up/transfer-window';

/** A page starts once this share of it fits. The window could not grow otherwise, and a slow link still gets one page. */
const FITTING_SHARE = 1 / 8;

/** Keeps several pages in the log of the new group, so that a copy doesn't wait a round trip for each commit. */
export class PageImports {
  private readonly pending: Promise<void>[] = [];

  constructor(
    private readonly window: TransferWindow,
    private readonly importRows: (rows: Uint8Array) => Promise<void>,
  ) {}

  /** Resolves once the import has started. Rejects if an earlier one has failed. */
  async start(rows: Uint8Array): Promise<void> {
    const { window, pending } = this;
    if (rows.length === 0) return;
    while (pending.length > 0 && window.inFlightBytes + rows.length * FITTING_SHARE > window.bytes)
      await pending.shift();
    const end = window.begin(rows.length);
    const imported = this.importRows(rows);
    // A failed page stays in the window, which soon makes a later one wait for its error.
    imported.then(
      () => end(true),
      () => window.reset(),
    );
    pending.push(imported);
  }

  /** Resolves once all pages are imported. */
  async complete(): Promise<void> {
    while (this.pending.length > 0) await this.pending.shift();
  }

  /** Resolves once no import is under way, so that none follows the removal of a failed copy. */
  async settle(): Promise<void> {
    await Promise.allSettled(this.pending);
  }
}
