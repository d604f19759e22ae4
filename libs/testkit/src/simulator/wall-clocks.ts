import { nodeOf, type ReplicaStatus } from '#replication';
import { SimulationFailure } from './failure';
import type { ClockError } from './host-clock';
import { LIMITS_OF_A_RUN } from './node-settings';
import type { SeededStream } from './random';
import type { SimHost } from './sim-host';
import type { World } from './world';

const START_OF_TIME_MS = 1_700_000_000_000;
/** Right clocks start within this time of the true one. */
const SPREAD_MS = 2_000;
/** No clock of a run is faster. */
const FASTEST_RATE = 1.15;
const STEP_LIMITS_MS = [10_000, 300_000, 365 * 86_400_000];
/** Longer than a round of readings, in which two wrong clocks would count as a majority. */
const BETWEEN_WRONG_CLOCKS_MS = 2_500;

/** Steps the wall clocks of a run, and checks that nothing expires early. */
export class WallClocks {
  /** The true time, on which a majority of the nodes agrees, minus the simulated time. */
  private trueOffsetMs = START_OF_TIME_MS;
  private highestOffsetMs = START_OF_TIME_MS;
  private wrong: { readonly hosts: readonly SimHost[]; readonly byMs: number } | undefined;
  private correctedAtMs = -Infinity;

  constructor(private readonly world: Pick<World, 'hosts' | 'scheduler'>) {}

  ofNewMachine(random: SeededStream): ClockError {
    const wallOffsetMs = this.trueOffsetMs + random.between(-SPREAD_MS, SPREAD_MS);
    return { wallOffsetMs, secondLength: random.between(0.97, 1.03) };
  }

  /** Makes the clock of a node wrong, or corrects the one that is. */
  stepOne({ name }: SimHost, random: SeededStream): void {
    const { nowMs } = this.world.scheduler;
    if (this.wrong !== undefined) this.correct();
    else if (nowMs >= this.correctedAtMs + BETWEEN_WRONG_CLOCKS_MS) {
      const hosts = [...this.world.hosts.values()].filter((one) => nodeOf(one.name) === nodeOf(name));
      this.wrong = { hosts, byMs: random.between(-1, 1) * random.pick(STEP_LIMITS_MS) };
      step(hosts, this.wrong.byMs);
    }
  }

  /** Corrects the clock that is wrong, if there is one. */
  correct(): void {
    if (this.wrong === undefined) return;
    step(this.wrong.hosts, -this.wrong.byMs);
    [this.wrong, this.correctedAtMs] = [undefined, this.world.scheduler.nowMs];
  }

  /** Steps all clocks, as their time server would. */
  stepAll(byMs: number): void {
    step(this.world.hosts.values(), byMs);
    this.trueOffsetMs += byMs;
    this.highestOffsetMs = Math.max(this.highestOffsetMs, this.trueOffsetMs);
  }

  /** Other rules check that nothing expires before the log's time. This one checks that time against the true one. */
  afterEvent({ member }: SimHost, statuses: readonly ReplicaStatus[]): void {
    const latestMs = this.highestOffsetMs + SPREAD_MS + this.world.scheduler.nowMs * FASTEST_RATE;
    for (const { group, timeMs = 0 } of statuses) {
      if (timeMs <= latestMs + LIMITS_OF_A_RUN.node.maxClockOffsetMs) continue;
      throw new SimulationFailure(
        `data expires early: the time of group ${group} on node ${member} is ${Math.round(timeMs - latestMs)} ms ahead of every right clock`,
      );
    }
  }
}

function step(hosts: Iterable<SimHost>, byMs: number): void {
  for (const { clockError } of hosts) clockError.wallOffsetMs += byMs;
}
