import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import { handLeadershipOver } from '../../group/hand-over';
import { newestLogTimeMs } from '../../group/log-time';
import { PeerKind } from '../../protocol/peer-kinds';

/** Each method gets a difference of clocks when it exceeds the limit, and 0 when it no longer does. */
export interface TimeObserver {
  clockOff?(aheadMs: number): void;
  logTimeAhead?(aheadMs: number): void;
}

export interface TimeOperations {
  /** The trusted clock, in milliseconds since 1970, plus the time that a test clock has skipped. */
  nowMs(): number;
  /** The trusted clock, including a step forward that the node may still follow on its own. */
  latestMs(): number;
  /** The newest time of this node's logs. It is later than `nowMs` if a future time was stored. */
  logMs(): number;
  logAheadMs(): number;
  /** Offset of this node's wall clock from `nowMs` or from the other nodes. */
  wallAheadMs(): number;
}

/** Drives the trusted clock, raises its alarms, and transfers leadership away from a node whose wall clock is off. */
export function timePart(
  { time, logClock, driver, isOpened }: NodeContext,
  { observer, maxClockOffsetMs }: { readonly observer: TimeObserver; readonly maxClockOffsetMs: number },
): NodePart & { readonly operations: TimeOperations } {
  const operations: TimeOperations = {
    nowMs: () => logClock.nowMs(),
    latestMs: () => time.latestMs(),
    logMs: () => newestLogTimeMs(driver),
    logAheadMs: () => (time.isSet ? Math.max(0, newestLogTimeMs(driver) - logClock.nowMs()) : 0),
    wallAheadMs: () => time.deviationMs(),
  };
  const raised = { clockOff: false, logTimeAhead: false };
  const report = (alarm: keyof TimeObserver, aheadMs: number): void => {
    const isRaised = Math.abs(aheadMs) > maxClockOffsetMs;
    if (isRaised !== raised[alarm]) observer[alarm]?.(isRaised ? aheadMs : 0);
    raised[alarm] = isRaised;
  };
  return {
    operations,
    requests: { [PeerKind.time]: () => time.answer() },
    peerChanged: (member, isConnected) => time.peerChanged(member, isConnected),
    begin: () => Promise.resolve(time.tick(operations.logMs())),
    tick: () => {
      // A node that has not read its documents could assume that it has no peers.
      if (!isOpened()) return;
      time.tick(operations.logMs());
      for (const replica of driver.all()) if (!replica.mayLead()) handLeadershipOver(replica);
      report('clockOff', operations.wallAheadMs());
      report('logTimeAhead', operations.logAheadMs());
    },
  };
}
