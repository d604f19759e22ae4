import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import { type SkippedTimeStore, TestClock } from './test-clock';

export type TestClockOperations = Pick<TestClock, 'nowMs' | 'skippedMs' | 'advance'> & {
  readonly workers: Pick<TestClock['workers'], 'claimBegan'>;
};

/** Does nothing on a node without a test clock. */
export function testClockPart(
  context: NodeContext,
  store: SkippedTimeStore | undefined,
  fireTriggers: () => Promise<number | undefined>,
): NodePart & { readonly operations?: TestClockOperations } {
  if (store === undefined) return {};
  const clock = new TestClock(context, store, fireTriggers);
  return { operations: clock, stage: () => clock, tick: () => clock.followLogs() };
}
