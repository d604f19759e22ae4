import { StateError } from '#contracts';
import type { NamespaceOperations } from '../namespaces/namespace-operations';

/** Data of a pinned namespace may only reach a namespace that is already stored within the same regions. */
export async function refuseLeavingPin(
  namespaces: NamespaceOperations,
  from: string,
  to: string,
): Promise<void> {
  const allowed = (await namespaces.describe(from)).effective?.regions;
  if (allowed === undefined) return;
  const target = await namespaces.describe(to);
  if (target.effective?.regions?.every((region) => allowed.includes(region)) !== true) {
    const detail = `${from} is pinned to regions, and ${to} may be stored elsewhere. Ask an operator to pin both alike.`;
    throw new StateError('region_not_allowed', detail, { allowed_regions: allowed });
  }
  if (target.isMoving) throw new StateError('not_ready', `${to} is being moved; try again shortly.`);
}
