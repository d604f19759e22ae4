// Reads the triggers of a namespace; see docs/reference/triggers.md.
import type { UseQueryResult } from '@tanstack/react-query';
import type { Namespace, Page, Trigger } from '#client';
import { listing, LIVE, sample, useRead } from '../api/reads';

/**
 * The fields that the server derives for a trigger in a list. The SDK's lists have no cursors. A client can write any value into
 * the other fields of a paused trigger, so those must be read like stored data.
 */
export interface ListedTrigger extends Pick<Trigger, 'id' | 'paused' | 'state' | 'reason'> {
  readonly next_at: string | null;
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
