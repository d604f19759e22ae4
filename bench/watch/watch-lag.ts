import type { Program } from '../../tools/launcher/program';
import { Latencies, type LatencySummary } from '../percentiles';
import { steadyPuts } from './steady-puts';
import { openWatchers } from './watchers';

/** Every tenth watcher measures latencies. Parsing the events of all watchers would slow down this process. */
const TIMED_EACH = 10;
const SETTLE_MS = 1_000;

export interface LagOptions {
  /** The node that receives the puts. */
  readonly writer: Program;
  /** The nodes to which the watchers connect, in turn. */
  readonly nodes: readonly Program[];
  readonly watchers: number;
  readonly putsPerSecond: number;
  readonly seconds: number;
  /**
   * Number of id prefixes. Each watcher filters by one of them, so that an event goes to `watchers / kinds` watchers.
   * With 1, every watcher receives all events.
   */
  readonly kinds: number;
}

export interface Lag {
  readonly sinceSent: LatencySummary;
  readonly sinceWritten: LatencySummary;
  readonly puts: LatencySummary;
  /** Number of events that the timed watchers should receive. */
  readonly expected: number;
}

/** Measures how long a committed change takes to reach watchers, under writes at a steady rate. */
export async function measureLag(options: LagOptions): Promise<Lag> {
  const { writer, nodes, watchers, putsPerSecond, seconds, kinds } = options;
  const timers = { sinceSent: new Latencies(), sinceWritten: new Latencies() };
  const isTimed = (index: number): boolean => index % TIMED_EACH === 0;
  const open = await openWatchers(
    Array.from({ length: watchers }, (_, index) => ({
      port: nodes[index % nodes.length]!.port,
      query: kinds === 1 ? '' : `?prefix=object-${index % kinds}-`,
      ...(isTimed(index) && { timers }),
    })),
  );
  const putLatencies = await steadyPuts({ port: writer.port, seconds, putsPerSecond, keys: 1_000, kinds });
  // The response to a put may arrive before its event, so wait for the last events.
  await new Promise((resolve) => setTimeout(resolve, SETTLE_MS));
  for (const watcher of open) watcher.destroy();
  const puts = putLatencies.summary();
  let expected = 0;
  for (let index = 0; index < watchers; index += TIMED_EACH) {
    const kind = index % kinds;
    // Puts use the prefixes in turn, beginning with the first.
    expected += Math.floor(puts.count / kinds) + (kind < puts.count % kinds ? 1 : 0);
  }
  return {
    sinceSent: timers.sinceSent.summary(),
    sinceWritten: timers.sinceWritten.summary(),
    puts,
    expected,
  };
}

const times = ({ p50, p95, p99 }: LatencySummary, digits: number): string =>
  `p50 ${p50.toFixed(digits)}  p95 ${p95.toFixed(digits)}  p99 ${p99.toFixed(digits)} ms`;

/** Formats a measurement as lines of text. */
export function lagLines(options: LagOptions, lag: Lag): readonly string[] {
  const { watchers, putsPerSecond, seconds, kinds } = options;
  const each = kinds === 1 ? '' : `, an event to ${watchers / kinds} of them`;
  return [
    `${watchers} watchers, ${putsPerSecond} puts/s for ${seconds} s${each}: ${lag.sinceSent.count} of ${lag.expected} timed events arrived`,
    `put sent to event received    ${times(lag.sinceSent, 1)}`,
    `put sent to response received ${times(lag.puts, 1)}`,
    `event's ts to event received  ${times(lag.sinceWritten, 0)}`,
  ];
}

/** Measures one node with 100 watchers that receive all events. */
export async function measureWatchLag(server: Program, seconds: number): Promise<readonly string[]> {
  const options = { writer: server, nodes: [server], watchers: 100, putsPerSecond: 500, seconds, kinds: 1 };
  return lagLines(options, await measureLag(options));
}
