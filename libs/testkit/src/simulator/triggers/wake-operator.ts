import { StateError } from '#contracts';
import { homeGroupIds, NO_SETTINGS, type NamespaceSettings } from '#replication';
import type { SeededStream } from '../random';
import type { World } from '../world';
import { ORIGIN, putTrigger, TRIGGER_IDS } from './definitions';
import type { FiringRules } from './firing-rules';
import { WakeCaller } from './wake-caller';

export interface WakeOperatorOptions {
  readonly world: World;
  readonly random: SeededStream;
  readonly regions: readonly string[];
  readonly rules: FiringRules;
  /** The positions of the acknowledged writes, oldest first. */
  readonly positions: readonly number[];
  readonly onFork: (ns: string) => void;
}

const KINDS = ['move', 'move', 'fork', 'rewind', 'throttle', 'quota'] as const;
const MEAN_LIMIT_MS = 500;
const RECENT_POSITIONS = 8;

/** Moves, forks and rewinds the namespace, and holds the cursors of its triggers by a rate or a quota. */
export class WakeOperator {
  readonly sights = { moves: 0, forks: 0, rewinds: 0 };
  /** While it is set, the history may have a rewind that the rules don't have yet. */
  isRewinding = false;
  private readonly caller: WakeCaller;
  private requests = 0;

  constructor(private readonly options: WakeOperatorOptions) {
    this.caller = new WakeCaller(options, 'operator of triggers');
  }

  /** Completes at least one round with all kinds, in a random order. */
  async disturbWhile(isWanted: () => boolean): Promise<void> {
    const { random } = this.options;
    const left = [...KINDS];
    while (left.length > 0 || isWanted()) {
      await this.caller.pause(200);
      const [kind = random.pick(KINDS)] = left.splice(random.below(left.length || 1), 1);
      await this[kind]();
    }
  }

  private async move(): Promise<void> {
    const { world, random, regions } = this.options;
    const to = random.pick(homeGroupIds(world.homeGroups));
    if (regions.length > 1) await this.configure({ regions: [random.pick(regions)] });
    else await this.caller.configure(`move to ${to}`, ({ namespaces }) => namespaces.move(ORIGIN, to));
    this.sights.moves++;
  }

  private async fork(): Promise<void> {
    const to = `${ORIGIN}-fork-${this.requests}`;
    const request = { ...this.pastRequest(), to, client: to, authorizeDeletion: (): void => undefined };
    const { last } = await this.caller.repeat('fork', ({ forks }, limit) => forks.fork(request, limit));
    // A move, or a group whose time is behind, can refuse a fork.
    if (last instanceof StateError) return last.code === 'conflict' ? undefined : this.allowCompacted(last);
    this.sights.forks++;
    this.options.onFork(to);
  }

  private async rewind(): Promise<void> {
    const request = this.pastRequest();
    this.isRewinding = true;
    const { last } = await this.caller.conclude(`rewind to ${request.at.seq}`, ({ rewinds }, limit) =>
      rewinds.rewind(request, limit),
    );
    this.isRewinding = false;
    if (last instanceof StateError) return this.allowCompacted(last);
    this.options.rules.noteRewind(last.report);
    this.sights.rewinds++;
  }

  /** A new limit keeps the cursor. */
  private async throttle(): Promise<void> {
    const id = this.options.random.pick(TRIGGER_IDS);
    await this.caller.commit(this.newKey(), { kind: 'runs', ns: ORIGIN, action: putTrigger(id, 1) });
    await this.caller.pause(MEAN_LIMIT_MS);
    await this.caller.commit(this.newKey(), { kind: 'runs', ns: ORIGIN, action: putTrigger(id) });
  }

  private async quota(): Promise<void> {
    await this.configure({ quota: { objects: 1 } });
    await this.caller.pause(MEAN_LIMIT_MS);
    await this.configure({});
  }

  private configure(settings: Partial<NamespaceSettings>): Promise<void> {
    return this.caller.configure(`settings ${JSON.stringify(settings)}`, ({ namespaces }) =>
      namespaces.set(ORIGIN, { ...NO_SETTINGS, ...settings }),
    );
  }

  private pastRequest(): {
    readonly ns: string;
    readonly at: { readonly seq: number };
    readonly idempotency: { readonly key: string; readonly fingerprint: string };
  } {
    const { random, positions } = this.options;
    const key = this.newKey();
    const seq = random.pick(positions.slice(-RECENT_POSITIONS));
    return { ns: ORIGIN, at: { seq }, idempotency: { key, fingerprint: key } };
  }

  private allowCompacted(error: StateError): void {
    if (error.code !== 'compacted' || !this.options.world.forgets) throw error;
  }

  private newKey(): string {
    return `request ${++this.requests} of the operator`;
  }
}
