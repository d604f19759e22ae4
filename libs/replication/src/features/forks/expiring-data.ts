import { type GroupTimes, timeAheadMs, timeGap } from '../../cluster/group-times';
import type { Routing } from '../../cluster/routing';

export interface ExpiringDataOptions extends GroupTimes {
  readonly routing: Pick<Routing, 'groupOf'>;
}

/** A copy keeps its time of expiry, which is only right in a group with the same time. */
export async function refuseTimeGap(options: ExpiringDataOptions, from: string, to: string): Promise<void> {
  const [source, target] = [options.routing.groupOf(from), options.routing.groupOf(to)];
  const aheadMs = await timeAheadMs(options, source, target);
  if (aheadMs !== 0) throw timeGap(aheadMs, source, target);
}
