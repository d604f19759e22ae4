// Copies the parts of a thread's newest checkpoint next to its head, so that one query loads the thread.
import type { BatchOperation } from '@agentstate/client';
import { headId } from './ids.js';

export const BUNDLE = 'langgraph.bundle';
/** New parts go to the small bundle. The large one is written only when the small one is full. */
const SMALL_BYTES = 16 * 1024;
const LARGE_BYTES = 128 * 1024;

export interface BundleBody {
  readonly ids: readonly string[];
  readonly data: readonly string[];
}

export type BundledPart = readonly [id: string, data: string];
/** The ids of the parts in the small and in the large bundle. */
export type Bundles = readonly [small: readonly string[], large: readonly string[]];

export const bundleId = (threadId: string, number: 0 | 1): string => `${headId(threadId)}${number}`;

const bytesOf = (parts: readonly BundledPart[]): number =>
  parts.reduce((sum, [id, data]) => sum + id.length + data.length, 0);

export const fitIntoBundles = (parts: readonly BundledPart[]): boolean => bytesOf(parts) <= LARGE_BYTES;

/** Returns bundles that have all these parts, and the puts that store them. */
export function rebundled(
  threadId: string,
  [small, large]: Bundles,
  parts: readonly BundledPart[],
): [Bundles, BatchOperation[]] {
  const idsOf = (some: readonly BundledPart[]): string[] => some.map(([id]) => id);
  const put = (number: 0 | 1, some: readonly BundledPart[]): BatchOperation => {
    const body: BundleBody = { ids: idsOf(some), data: some.map(([, data]) => data) };
    return { op: 'put', id: bundleId(threadId, number), type: BUNDLE, body };
  };
  const recent = parts.filter(([id]) => !large.includes(id));
  if (recent.every(([id]) => small.includes(id))) return [[small, large], []];
  if (bytesOf(recent) <= SMALL_BYTES) return [[idsOf(recent), large], [put(0, recent)]];
  return [
    [[], idsOf(parts)],
    [put(0, []), put(1, parts)],
  ];
}
