// The progress and the verification of a copy.
import { isDeepStrictEqual } from 'node:util';

const REDRAW_MS = 200;

/** A copy is incomplete or impossible. The source is unchanged. */
export class CopyError extends Error {
  override readonly name = 'CopyError';
}

/** Also compares values that a serializer has turned into other classes, or whose `undefined` fields it has dropped. */
export function same(a: unknown, b: unknown): boolean {
  const plain = (value: unknown): unknown =>
    JSON.parse(JSON.stringify([value], (_, one: unknown) => comparable(one)));
  return isDeepStrictEqual(a, b) || isDeepStrictEqual(plain(a), plain(b));
}

function comparable(value: unknown): unknown {
  if (value instanceof Map || value instanceof Set) return [...value];
  return typeof value === 'bigint' ? String(value) : value;
}

/** Runs a copy that reports to the caller's function, or else keeps a line on the terminal up to date. */
export async function reporting<Counts extends object>(
  onProgress: ((counts: Counts) => void) | undefined,
  copy: (report: (counts: Counts) => void) => Promise<Counts>,
): Promise<Counts> {
  if (onProgress || !process.stderr.isTTY) return copy((counts) => onProgress?.({ ...counts }));
  let [line, drawnMs] = ['', -Infinity];
  try {
    return await copy((counts) => {
      const numbers = Object.entries(counts).map(([name, count]) => `${String(count)} ${name}`);
      line = `\rcopied and verified ${numbers.join(', ')}`;
      if (performance.now() - drawnMs < REDRAW_MS) return;
      drawnMs = performance.now();
      process.stderr.write(line);
    });
  } finally {
    process.stderr.write(`${line}\n`);
  }
}

/** The connection pool of LangGraph's PostgreSQL saver or store. */
export interface Pool {
  query<Row>(text: string, values?: unknown[]): Promise<{ rows: Row[] }>;
}
