import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import type { Reviews } from '../reviews/reviews';
import { Quotas, type QuotasOptions } from './quotas';

export interface QuotasPart extends NodePart {
  readonly operations: Pick<Quotas, 'report'>;
}

/** Refuses the writes that would exceed a namespace's quota. */
export function quotasPart(
  context: NodeContext,
  { defaultQuota }: Pick<QuotasOptions, 'defaultQuota'>,
  reviews: Reviews,
): QuotasPart {
  const quotas = new Quotas({ ...context, defaultQuota, reviews });
  return { operations: quotas, stage: (replica) => quotas.stage(replica) };
}
