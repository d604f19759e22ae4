// Copies items between two stores.
import type { BaseStore } from '@langchain/langgraph-checkpoint';
import { CopyError, reporting, same } from './copy-report.js';
import { entriesOf } from './copy-stores.js';

/** The result of {@link copyItems}. */
export interface CopiedItems {
  /** The items that were read back from the target. */
  readonly items: number;
  /** The items that were not copied, because the target has a newer value. */
  readonly kept: number;
}

/** Options of {@link copyItems}. */
export interface CopyItemsOptions {
  /** Computes new vectors with the target's model, instead of copying them. */
  readonly embed?: boolean;
  /** Receives the numbers so far. Default: a line on the terminal. */
  readonly onProgress?: (counts: CopiedItems) => void;
}

/**
 * Copies all items with their dates, expiry and vectors, and reads each one back. After a failure, call it again. Throws
 * `CopyError` if the target returns other data than the source.
 */
export async function copyItems(
  source: BaseStore,
  target: BaseStore & { setup?: unknown },
  { embed = false, onProgress }: CopyItemsOptions = {},
): Promise<CopiedItems> {
  if (typeof target.setup === 'function') await (target as { setup(): unknown }).setup();
  const [reader, writer] = [entriesOf(source), entriesOf(target)];
  return reporting(onProgress, async (report) => {
    const counts = { items: 0, kept: 0 };
    let losesExpiry = false;
    for await (const entry of reader.read()) {
      const { item, expiresAt } = entry;
      const name = `item ${JSON.stringify([...item.namespace, item.key])}`;
      const hasExpired = (): boolean => expiresAt !== undefined && expiresAt <= new Date();
      if (hasExpired()) continue;
      const vectors = embed && entry.vectors?.length ? undefined : entry.vectors;
      const dimensions = vectors?.[0]?.length;
      if (dimensions && writer.index && dimensions !== writer.index.dims)
        throw new CopyError(`${name} has ${dimensions} dimensions, unlike the target; pass { embed: true }`);
      losesExpiry ||= expiresAt !== undefined && !writer.canExpire;
      const present = await writer.get(item);
      if (present && present.updatedAt > item.updatedAt && !same(item.value, present.value)) counts.kept++;
      else {
        await writer.write({ ...entry, vectors });
        if (same(item.value, (await writer.get(item))?.value)) counts.items++;
        else if (!hasExpired()) throw new CopyError(`${name} differs in the target; copy it again`);
      }
      report(counts);
    }
    if (losesExpiry) process.emitWarning(`${target.constructor.name} has no expiry; its copies never expire`);
    return counts;
  });
}
