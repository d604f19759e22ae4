// Reads the triggers of a namespace; see docs/reference/triggers.md.
import type { UseQueryResult } from '@tanstack/react-query';
import type { Namespace, Page, Trigger } from '#client';
import { listing, LIVE, sample, useRead } from '../api/reads';

/** A trigger as a list returns it. The SDK's lists have no cursors. */
export interface ListedTrigger extends Pick<
  Trigger,
  'id' | 'cron' | 'changes' | 'agent' | 'paused' | 'state' | 'reason'
> {
  readonly time_zone: string | null;
  readonly every_seconds: number | null;
  readonly next_at: string | null;
  readonly last_run: string | null;
  readonly gap_at: string | null;
}

export const holdsTriggers = async (objects: Namespace): Promise<boolean> =>
  (await sample(objects, { prefix: 'runs/trigger/', type: 'runs.trigger' })).length > 0;

export function useTriggers(
  ns: string,
  prefix: string | undefined,
  limit: number,
  cursor?: string,
): UseQueryResult<Page<ListedTrigger>> {
  return useRead([LIVE, 'triggers', ns, prefix, limit, cursor], (client) =>
    listing<ListedTrigger>(client, ns, 'triggers', { prefix, limit, cursor }),
  );
}
