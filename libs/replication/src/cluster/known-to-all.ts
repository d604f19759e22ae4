import { META_GROUP } from '#contracts';
import type { NodeContext } from './node-context';

const TIMEOUT_MS = 3_000;
const LOOK_AGAIN_MS = 20;

/** Resolves once every node that responds has the documents that this one has, or after a timeout. */
export async function knownToAll({
  driver,
  clock,
  gather,
}: Pick<NodeContext, 'driver' | 'clock' | 'gather'>): Promise<void> {
  const index = driver.get(META_GROUP)?.applied ?? 0;
  const deadlineMs = clock.monotonicMs() + TIMEOUT_MS;
  for (;;) {
    const metas = (await gather()).map(({ replicas }) => replicas.find(({ group }) => group === META_GROUP));
    const isBehind = metas.some((meta) => meta !== undefined && meta.applied < index);
    if (!isBehind || clock.monotonicMs() >= deadlineMs) return;
    await new Promise<void>((resolve) => clock.after(LOOK_AGAIN_MS, resolve));
  }
}
