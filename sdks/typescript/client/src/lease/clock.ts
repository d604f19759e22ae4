// The clock of leases. The server counts the time in which a machine is suspended, but `performance.now()` and timers can
// stand still during it.

/** A smaller change is noise: some systems report their uptime in whole seconds. */
const SHORTEST_SUSPENSION_MS = 2_000;

interface Host {
  readonly process?: { getBuiltinModule?(name: string): { uptime(): number } | undefined };
}

/** The leads of the other clocks over `performance.now()`. */
interface Leads {
  readonly wallMs: number;
  readonly uptimeMs: number;
}

let before: Leads | undefined;
let suspendedMs = 0;

/**
 * Like `performance.now()`, but includes suspensions. During one, both the wall clock and the uptime gain on it. Without
 * an uptime, as in a browser, a step of the wall clock also counts: a lease may end too early, but not too late.
 */
export function leaseTimeMs(): number {
  const nowMs = performance.now();
  const wallMs = Date.now() - nowMs;
  // Reading the uptime is too slow for every call.
  if (!before || Math.abs(wallMs - before.wallMs) >= SHORTEST_SUSPENSION_MS) {
    const after = { wallMs, uptimeMs: (uptimeMs() ?? Date.now()) - nowMs };
    const gainMs = before ? Math.min(after.wallMs - before.wallMs, after.uptimeMs - before.uptimeMs) : 0;
    suspendedMs += Math.max(0, gainMs);
    before = after;
  }
  return nowMs + suspendedMs;
}

/** Deno requests a permission for it, and some runtimes have only a stub that returns 0. */
function uptimeMs(): number | undefined {
  if ('Deno' in globalThis) return undefined;
  try {
    const seconds = (globalThis as Host).process?.getBuiltinModule?.('node:os')?.uptime();
    return seconds ? seconds * 1_000 : undefined;
  } catch {
    return undefined;
  }
}
