import { setImmediate as nextTurn } from 'node:timers/promises';
import type { StateStore } from '#replication';
import { MARKER_KEY } from './reference';
import { type Span, UsedSpans } from './used-spans';
import { valueFileName, type ValueFiles } from './value-files';
import type { ValueReader } from './value-reader';

/** All rows of a state. The marker is behind them. */
export const ALL_ROWS = { gte: Uint8Array.of(0), lt: Uint8Array.of(0xff) };

/** The errors of file systems without hard links. */
export const NO_LINKS: ReadonlySet<string | undefined> = new Set([
  'EXDEV',
  'EPERM',
  'ENOTSUP',
  'ENOSYS',
  'EMLINK',
]);

/** A copy of a state's tables that shares its value files. It records the values that the copied rows use. */
export class SharedCopy {
  /** For each file, the start and the end of each piece in turn. That takes far less memory than spans. */
  private readonly bounds = new Map<number, number[]>();

  private constructor(
    private readonly source: ValueReader,
    private readonly files: ValueFiles,
  ) {
    for (const file of files.sizes.keys()) this.bounds.set(file, []);
  }

  /** Takes the `tables` and `files` of an empty state. Returns `undefined` if the file system has no hard links. */
  static begin(source: ValueReader, tables: StateStore, files: ValueFiles): SharedCopy | undefined {
    try {
      files.share(source.files);
    } catch (error) {
      if (NO_LINKS.has((error as NodeJS.ErrnoException).code)) return undefined;
      throw error;
    }
    if (source.tables.get(MARKER_KEY)) tables.write({ puts: [[MARKER_KEY, source.marker]], deletes: [] });
    return new SharedCopy(source, files);
  }

  /** Takes each row of the source's tables that is copied. */
  add(key: Uint8Array, stored: Uint8Array): void {
    for (const { file, offset, storedBytes } of this.source.piecesIn(key, stored))
      this.bounds.get(file)?.push(offset, offset + storedBytes);
  }

  /** Removes the unused files, and makes the others durable with their used spans. */
  async finish(): Promise<void> {
    const used = new UsedSpans();
    for (const [file, bounds] of this.bounds) {
      const spans: Span[] = [];
      for (let at = 0; at < bounds.length; at += 2)
        spans.push([bounds[at] as number, bounds[at + 1] as number]);
      if (spans.length > 0) used.set(valueFileName(file), spans);
      else await this.files.remove(file);
      await nextTurn();
    }
    await used.write(this.files.folder);
  }
}
