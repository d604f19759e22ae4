// Decides which processes end, so that tenants take turns. It has no clock and no I/O.

/** While other tenants wait, a process with a backlog claims runs for this long. */
const TURN_MS = 5_000;
/** A process may need this long to load its libraries. */
export const START_MS = 120_000;

/** The state of one process. */
export interface Place {
  readonly namespace: string;
  readonly startMs: number;
  /** The last time at which it had a running run, or its start. */
  readonly activeMs: number;
  readonly firstClaimMs: number | undefined;
  /** The time since which it gets no more runs. */
  readonly endMs: number | undefined;
  readonly running: number;
}

export interface Situation<Process extends Place> {
  readonly nowMs: number;
  readonly processes: readonly Process[];
  readonly due: ReadonlySet<string>;
  /** The number of tenants that wait for a place. */
  readonly waiting: number;
  readonly idleMs: number;
  /** The age at which a process is replaced. */
  readonly lifeMs: number;
}

export function processesToEnd<Process extends Place>(situation: Situation<Process>): readonly Process[] {
  const { nowMs, processes, due, waiting, idleMs, lifeMs } = situation;
  const isStarting = ({ firstClaimMs, namespace, startMs }: Place): boolean =>
    firstClaimMs === undefined && due.has(namespace) && nowMs - startMs < START_MS;
  const isOver = ({ running, activeMs, startMs }: Place): boolean =>
    (running === 0 && nowMs - activeMs >= idleMs) || nowMs - startMs >= lifeMs;
  const serving = processes.filter((place) => place.endMs === undefined && !isStarting(place));
  const over = serving.filter(isOver);

  // A process with a long run frees its place too late for a tenant that waits.
  const freedSoon = processes.filter(({ endMs }) => endMs !== undefined && nowMs - endMs < TURN_MS);
  const needed = Math.max(0, waiting - over.length - freedSoon.length);
  const others = serving.filter((place) => !isOver(place));
  const hasNoWork = ({ running, namespace }: Place): boolean => running === 0 && !due.has(namespace);
  const idle = others.filter(hasNoWork).sort((left, right) => left.activeMs - right.activeMs);
  const busy = others
    .filter((place) => !hasNoWork(place) && nowMs - (place.firstClaimMs ?? place.startMs) >= TURN_MS)
    .sort((left, right) => left.startMs - right.startMs);
  return [...over, ...[...idle, ...busy].slice(0, needed)];
}
