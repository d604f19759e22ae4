import { StateError } from '#contracts';
import type { NamespaceSettings } from '#replication';
import { ROAMING } from './moves';
import type { SeededStream } from './random';
import { OBJECTS, type World } from './world';

const READ_EVERY_MS = 10;
const MEAN_STAY_MS = 3_000;
const LEASE_SHARE = 0.9;
const READ = { consistency: { kind: 'linearizable' }, timeoutMs: 300 } as const;

/**
 * In runs with distance: a busy caller that changes its region now and then, so that leaders and namespaces follow it.
 * It also chooses settings with which the other clients read under a lease. Their histories show any stale read.
 */
export class Traveler {
  private active = true;
  private region = '';
  private leavesAtMs = 0;

  constructor(
    private readonly world: World,
    private readonly random: SeededStream,
    private readonly regions: readonly string[],
  ) {}

  /** Only one namespace gets a fixed home, because the checks of the others assume that they never move. */
  readonly settingsOf = (ns: string): Partial<NamespaceSettings> => ({
    reads: this.random.chance(LEASE_SHARE) ? 'lease' : undefined,
    homeRegion: ns === OBJECTS ? this.random.pick(this.regions) : undefined,
  });

  start(): void {
    const { world, random } = this;
    if (!this.active) return;
    world.scheduler.after(READ_EVERY_MS, 'the traveler reads', () => this.start());
    if (world.scheduler.nowMs >= this.leavesAtMs) {
      this.region = random.pick(this.regions);
      this.leavesAtMs = world.scheduler.nowMs + random.between(0, 2 * MEAN_STAY_MS);
    }
    const host = [...world.hosts.values()].find(
      ({ isUp, life, region }) => isUp && !life?.paused && region === this.region,
    );
    const life = host?.life;
    host?.node?.engine.read({ kind: 'get', ns: ROAMING[0]!, id: 'a' }, READ).catch((error: unknown) => {
      if (!(error instanceof StateError) && life?.alive === true) world.broken(error);
    });
  }

  end(): void {
    this.active = false;
  }
}
