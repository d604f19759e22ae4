// The field `stay` of a run; see sdks/runs/FORMAT.md. `stays.ts` has its transitions.

/** The state of a handler that stays in its worker, or has left it. The members have their stored names. */
export interface Stay {
  /** These three are those of the claim. They outlast a worker that dies, so only the lease shows whether it is there. */
  readonly listener?: string | undefined;
  readonly token?: number | undefined;
  readonly timeout_ms?: number | undefined;
  /** The run can be claimed although it waits, from `replay_ms` on. */
  readonly replay?: boolean | undefined;
  readonly replay_ms?: number | undefined;
  /** The run was claimed while it waited, so it waits again if its worker declines it. */
  readonly was_asleep?: boolean | undefined;
  /** The number of delayed replays in a row. An outcome removes it. */
  readonly delays?: number | undefined;
  /** The number of answers that the server has acted on. An SDK of 0.2 adds one by a direct write. */
  readonly answers?: number | undefined;
  /** The run was stopped while it was idle, and its lease expires at this time. */
  readonly stop_ms?: number | undefined;
}

/** The last time of RFC 3339. Clients can write larger durations, for which `Date` would throw. */
export const LAST_MS = Date.UTC(9999, 11, 31);

function countOf(value: unknown, most = Infinity): number | undefined {
  return Number.isSafeInteger(value) ? Math.min(Math.max(0, value as number), most) : undefined;
}

/** Returns the well-formed members, because clients can write any value. */
export function readStay(value: unknown, isName: (name: unknown) => name is string): Stay | undefined {
  if (typeof value !== 'object' || value === null) return undefined;
  const stored = value as Readonly<Record<keyof Stay, unknown>>;
  return {
    listener: isName(stored.listener) ? stored.listener : undefined,
    token: countOf(stored.token),
    timeout_ms: countOf(stored.timeout_ms),
    replay: stored.replay === true || undefined,
    replay_ms: countOf(stored.replay_ms, LAST_MS),
    was_asleep: stored.was_asleep === true || undefined,
    delays: countOf(stored.delays),
    answers: countOf(stored.answers),
    stop_ms: countOf(stored.stop_ms, LAST_MS),
  };
}
