import { META_GROUP } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import type { BalancerMode } from '../../protocol/balance-reports';
import { Balancer, type BalancerOptions, type BalancerTuning } from './balancer';
import { LoadMeter } from './load-meter';

export interface BalanceSettings extends BalancerTuning {
  readonly balancer?: BalancerMode;
}

/** Measures the writes of each group, and spreads leaders and busy namespaces over the nodes. */
export function balancePart(
  context: NodeContext,
  { balancer: mode = 'all', balanceMs, busyWritesPerSecond }: BalanceSettings,
  others: Pick<BalancerOptions, 'namespaces' | 'snapshots' | 'regions'>,
): NodePart {
  const meter = new LoadMeter(context.clock, balanceMs);
  const balancer = new Balancer({
    ...context,
    ...others,
    mode,
    balanceMs,
    busyWritesPerSecond,
  });
  return {
    applied: ({ group }, changes) => {
      if (group !== META_GROUP) meter.count(group, changes);
    },
    tick: () => {
      meter.tick();
      balancer.tick();
    },
    status: () => ({ loads: meter.loads, isStopping: context.isStopping(), balancer: balancer.report }),
  };
}
