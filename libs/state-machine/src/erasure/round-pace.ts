// A group has an allowance of `ERASURE_ROUNDS_PER_DAY` rounds, which it may use in a row. The more bytes a round
// rewrites, the longer the group needs to regain it.
import type { ErasureStatus, RoundPace } from '#contracts';

const DAY_MS = 86_400_000;
/** A group regains its whole allowance in a day if its rounds rewrite no more than this. */
const CHEAP_ROUND_BYTES = 268_435_456;

/** Returns the time in which a group regains a round that rewrites this many bytes on each node. */
export function roundCostMs(bytes: number, roundsPerDay: number): number {
  const cheapMs = DAY_MS / allowanceOf(roundsPerDay);
  return Math.floor(Math.min(DAY_MS, cheapMs * Math.max(1, bytes / CHEAP_ROUND_BYTES)));
}

/** Returns the time from which the next round may begin. It is at most a day after the previous one. */
export function nextRoundMs(pace: RoundPace, roundsPerDay: number): number {
  const cheapMs = roundCostMs(0, roundsPerDay);
  const { spentUntilMs, costMs = cheapMs, openedMs = Infinity, requestedMs = Infinity } = pace;
  const regainedMs = spentUntilMs - (allowanceOf(roundsPerDay) - 1) * costMs;
  return Math.min(regainedMs, openedMs + Math.max(costMs, cheapMs), requestedMs);
}

/** Returns the pace after a round has opened. The group regains all its used rounds at the cost of the newest. */
export function paceAfterOpening(before: RoundPace, costMs: number, tsMs: number): RoundPace {
  const usedRounds = Math.max(0, before.spentUntilMs - tsMs) / Math.max(1, before.costMs ?? costMs);
  const chargedRounds = before.requestedMs === undefined ? 1 : 0;
  const spentUntilMs = tsMs + Math.floor((usedRounds + chargedRounds) * costMs);
  return { spentUntilMs, openedMs: tsMs, costMs, tookMs: before.tookMs };
}

/** Estimates the time of a receipt: the start of the erasure's round, plus the duration of the previous one. */
export function receiptDueMs({ pace, startedMs }: ErasureStatus, roundsPerDay: number): number | undefined {
  if (pace === undefined) return undefined;
  const roundMs = pace.isInRound ? 0 : nextRoundMs(pace, roundsPerDay);
  return Math.max(startedMs, pace.openedMs ?? 0, roundMs) + (pace.tookMs ?? 0);
}

/** Erasures that were accepted before an operator disabled them still complete. */
function allowanceOf(roundsPerDay: number): number {
  return Math.max(1, roundsPerDay);
}
