// A state in which one small command can cause much more work than a commit may have.
import { LIMITS, type PutOperation, type WaitStart } from '#contracts';
import type { SeededStream } from '../simulator/random';
import type { MeteredGroup } from './metered-group';
import { claimRuns, type HeldRun, reportRuns, sendRun, startAndWait, startRun } from './run-requests';

/** Has families, a long queue, a long journal and many sleeps. */
export const RUNS_NS = 'runs';
/** Has large objects with an index and a history. */
export const LARGE_NS = 'large';
/** After this time, the sleeps are due and the large objects expire. */
export const DUE_SECONDS = 3_600;

export interface CrowdedState {
  /** A running run with many results. */
  readonly journal: HeldRun;
  /** Running runs with a large input. */
  readonly heavy: readonly HeldRun[];
}

export const textJson = (bytes: number): string => JSON.stringify('x'.repeat(bytes));

export function listOf<Item>(length: number, item: (at: number) => Item): Item[] {
  return Array.from({ length }, (_, at) => item(at));
}

export function largePut(id: string, bytes: number): PutOperation {
  const bodyJson = `{"text":${textJson(bytes)},"rank":1}`;
  return { op: 'put', id, type: 'large', bodyJson, tags: {}, parents: [], ttlSeconds: DUE_SECONDS };
}

export function crowd(group: MeteredGroup, random: SeededStream): CrowdedState {
  addFamilies(group, random);
  const queued = 300 + random.below(100);
  for (let at = 0; at < queued; at++)
    sendRun(group, RUNS_NS, { id: `queued-${at}`, thread: 'long', inputJson: textJson(100) });
  for (let at = 0; at < 3; at++) {
    const delayMs = DUE_SECONDS * 1_000;
    const sleeps = listOf(LIMITS.runSleeps, (sleep): WaitStart => ({
      type: 'sleep',
      name: `s${sleep}`,
      delayMs,
    }));
    startAndWait(group, startRun(group, RUNS_NS, { id: `sleeper-${at}` }), sleeps);
  }
  const journal = startRun(group, RUNS_NS, { id: 'journal' });
  for (let page = 0; page < 2; page++) {
    const results = listOf(1_200 + random.below(300), (at) => ({ name: `${page}-${at}`, valueJson: '1' }));
    reportRuns(group, [journal], { results });
  }
  const heavy = listOf(10, (at) =>
    startRun(group, RUNS_NS, { id: `heavy-${at}.`, inputJson: textJson(500_000) }),
  );
  addLargeObjects(group, random);
  return { journal, heavy };
}

/** Wide families, one with large children, and one with grandchildren. */
function addFamilies(group: MeteredGroup, random: SeededStream): void {
  const children = (count: number, agent: string, bytes = 0): WaitStart[] =>
    listOf(count, (at) => ({ type: 'child', name: `c${at}`, agent, inputJson: textJson(bytes) }));
  const lead = (id: string): HeldRun => startRun(group, RUNS_NS, { id: `lead-${id}`, agent: 'lead' });
  startAndWait(group, lead('widest'), children(800, 'helper'));
  for (let at = 0; at < 3; at++)
    startAndWait(group, lead(`${at}`), children(20 + random.below(60), 'helper'));
  startAndWait(group, lead('large'), children(30, 'helper', 250_000));
  startAndWait(group, lead('deep'), children(3, 'middle'));
  for (const middle of claimRuns(group, RUNS_NS, '', 'middle'))
    startAndWait(group, middle, children(50 + random.below(50), 'helper'));
}

function addLargeObjects(group: MeteredGroup, random: SeededStream): void {
  group.succeed({ kind: 'indexes', ns: LARGE_NS, paths: ['$.rank'] });
  const bytes = 450_000 + random.below(100_000);
  // The first ones are replaced.
  for (const at of [...listOf(8, (first) => first), ...listOf(40, (all) => all)])
    group.succeed({
      kind: 'write',
      ns: LARGE_NS,
      operations: [largePut(`o${at}`, bytes)],
      countsHistory: true,
    });
  const stream = { id: 'events', contentType: 'text/plain', data: new Uint8Array(bytes) };
  const create = { op: 'create', isClosed: false, ttlSeconds: DUE_SECONDS / 2, ...stream } as const;
  group.succeed({ kind: 'streams', ns: LARGE_NS, operations: [create] });
  for (let at = 0; at < 20; at++)
    group.succeed({
      kind: 'streams',
      ns: LARGE_NS,
      operations: [{ op: 'append', isLast: false, ...stream }],
    });
}
