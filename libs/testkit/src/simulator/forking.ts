import { ForkRules } from './fork-rules';
import { ForkingClient, type ForkSights } from './forking-client';
import { Trunk, TRUNK_IDS, type TrunkOptions } from './trunk';

const CLIENTS = 2;

/** The forks and merges of a run: a trunk, and clients that fork it. */
export class Forking {
  readonly sights: ForkSights = { forks: 0, merges: 0, conflicts: 0, recovered: 0 };
  /** Whether every client has completed its last fork and merge. */
  isDone = false;
  private readonly rules: ForkRules;
  private isActive = true;

  constructor(private readonly options: TrunkOptions) {
    this.rules = new ForkRules(options.world.decided, TRUNK_IDS);
  }

  start(): void {
    this.run().catch((error: unknown) => this.options.world.broken(error));
  }

  /** Stops new forks. Those in progress continue. */
  end(): void {
    this.isActive = false;
  }

  judge(): void {
    this.rules.judge();
  }

  private async run(): Promise<void> {
    const { rules, sights } = this;
    const { world, random } = this.options;
    const trunk = new Trunk(this.options);
    const clients = Array.from({ length: CLIENTS }, (_, at) => {
      const name = `forker-${at + 1}`;
      return new ForkingClient({ name, world, random: random.fork(name), trunk, rules, sights });
    });
    const isActive = (): boolean => this.isActive;
    await trunk.create();
    await Promise.all([
      ...clients.map((client) => client.runWhile(isActive)),
      trunk.writeWhile(isActive),
      trunk.moveWhile(isActive, () => clients.map(({ target }) => target)),
    ]);
    this.isDone = true;
  }
}
