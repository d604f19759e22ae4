import { readFileSync } from 'node:fs';
import { rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { gunzipSync, gzip } from 'node:zlib';
import { StateCorruption } from '#replication';
import { syncFolder } from '../generation-pointer';

export const USED_SPANS_FILE = 'USED-VALUES';

/** Bytes of a file, without the one at `end`. */
export type Span = readonly [start: number, end: number];

const WHOLE_FILE: Span = [0, Infinity];

/**
 * The bytes of its value files that a folder used when its tables were copied.
 *
 * Invariant: a new reference only points into a new file, or to a piece that a row of the folder has. So the folder and its
 * later checkpoints never need other bytes of these files.
 */
export class UsedSpans {
  /** The spans of each file stay text until they are needed, because a wipe has those of all folders in memory. */
  constructor(private readonly texts: Record<string, string> = {}) {}

  /** Throws `StateCorruption`. */
  static read(folder: string): UsedSpans {
    try {
      const text = gunzipSync(readFileSync(join(folder, USED_SPANS_FILE))).toString();
      return new UsedSpans(JSON.parse(text) as Record<string, string>);
    } catch (cause) {
      const { code = '' } = cause as NodeJS.ErrnoException;
      if (code === 'ENOENT') return new UsedSpans();
      if (code !== 'EIO' && !code.startsWith('Z_')) throw cause;
      throw new StateCorruption(folder, `invalid content of the file ${USED_SPANS_FILE}`, { cause });
    }
  }

  /** Like {@link read}, but a folder with a corrupt record uses all bytes. An erasure replaces such a folder before its wipe. */
  static readOrAll(folder: string): UsedSpans {
    try {
      return UsedSpans.read(folder);
    } catch (error) {
      if (error instanceof StateCorruption) return new UsedSpans();
      throw error;
    }
  }

  /** A file that is newer than the record counts as used entirely. */
  of(name: string): readonly Span[] {
    const text = this.texts[name];
    return text === undefined ? [WHOLE_FILE] : (JSON.parse(text) as Span[]);
  }

  set(name: string, spans: readonly Span[]): void {
    this.texts[name] = JSON.stringify(joined(spans));
  }

  /** Replaces the file, because other folders may have links to it. */
  async write(folder: string): Promise<void> {
    const path = join(folder, USED_SPANS_FILE);
    await writeFile(`${path}.new`, await promisify(gzip)(JSON.stringify(this.texts)), { flush: true });
    await rename(`${path}.new`, path);
    await syncFolder(folder);
  }
}

/** Sorts spans, and joins those that touch. */
export function joined(spans: readonly Span[]): readonly Span[] {
  const result: [number, number][] = [];
  for (const [start, end] of spans.toSorted((left, right) => left[0] - right[0])) {
    const last = result.at(-1);
    if (last !== undefined && start <= last[1]) last[1] = Math.max(last[1], end);
    else result.push([start, end]);
  }
  return result;
}

/** Returns the parts of a span that are outside of the joined spans `used`. */
export function gapsIn([from, to]: Span, used: readonly Span[]): readonly Span[] {
  const gaps: Span[] = [];
  let position = from;
  for (const [start, end] of used) {
    if (start >= to) break;
    if (start > position) gaps.push([position, start]);
    position = Math.max(position, end);
  }
  if (position < to) gaps.push([position, to]);
  return gaps;
}

/** Whether the joined spans `outer` include all bytes of `inner`. */
export function covers(outer: readonly Span[], inner: readonly Span[]): boolean {
  return joined([...outer, ...inner]).join() === outer.join();
}
