import { type CommandOutcome, LIMITS, type Operation, StateError, type Tags } from '#contracts';
import { homeGroupIds, NO_SETTINGS } from '#replication';
import { bodyJsonOf } from './bodies';
import { TRUNK } from './fork-rules';
import { IndexOperator } from './index-operator';
import { PatientCaller, type Request } from './patient-caller';
import type { SeededStream } from './random';
import type { RegionRule } from './region-rule';
import type { World } from './world';

export interface TrunkOptions {
  readonly world: World;
  readonly random: SeededStream;
  readonly regionRule: RegionRule;
  readonly regions: readonly string[];
}

/** Part of every body, so that the data of a pinned trunk can be recognized. */
const MARK = '<trunk>';
export const EDITED_IDS = ['a', 'b', 'c', 'x', 'y', 'z'];
/** Objects with so many tags that a copy needs two pieces, with edited objects in both. */
const BULKY_IDS = ['m1', 'm2', 'm3', 'm4', 'm5', 'm6'];
export const TRUNK_IDS = [...EDITED_IDS, ...BULKY_IDS];
const MANY_TAGS: Tags = Object.fromEntries(Array.from({ length: LIMITS.tags }, (_, at) => [`t${at}`, 'v']));
const MEAN_WRITE_MS = 60;
const MEAN_MOVE_MS = 500;

/** The origin of all forks: its operator, and a client that writes to it during forks and merges. */
export class Trunk {
  private readonly caller: PatientCaller;
  private bodies = 0;

  constructor(private readonly options: TrunkOptions) {
    this.caller = new PatientCaller(options.world, options.random, 'the trunk');
  }

  /** Gives the trunk its first objects. Before that, it may get indexes and a region pin, which forks inherit. */
  async create(): Promise<void> {
    const { random, regions: all, regionRule } = this.options;
    const regions = all.length > 1 && random.chance(0.5) ? all.slice(0, 2) : undefined;
    if (regions || random.chance(0.3)) {
      const settings = { ...NO_SETTINGS, regions, indexes: IndexOperator.somePaths(random) };
      for (let isPlaced = false; !isPlaced; await this.caller.pause(20)) {
        const view = await this.caller.once('settings', ({ namespaces }) => namespaces.set(TRUNK, settings));
        isPlaced = !(view instanceof StateError) && view.movingTo === undefined;
      }
    }
    if (regions) regionRule.keepInside(MARK, regions);
    const operations = TRUNK_IDS.map((id) => this.put(id));
    await this.caller.untilDone('first objects', keyedWrite(TRUNK, operations, 'first objects'));
  }

  async writeWhile(isWanted: () => boolean): Promise<void> {
    const { random } = this.options;
    while (isWanted()) {
      await this.caller.pause(MEAN_WRITE_MS);
      const id = random.pick(EDITED_IDS);
      const operation = random.chance(0.25) ? ({ op: 'delete', id } as const) : this.put(id);
      await this.caller.once(`${operation.op} ${id}`, (engine, limit) =>
        engine.write({ kind: 'write', ns: TRUNK, operations: [operation] }, limit),
      );
    }
  }

  /** Moves the trunk and its forks between the home groups, as the balancer does. */
  async moveWhile(isWanted: () => boolean, forks: () => readonly string[]): Promise<void> {
    const { random, world } = this.options;
    const groups = homeGroupIds(world.homeGroups);
    while (groups.length > 1) {
      await this.caller.pause(MEAN_MOVE_MS);
      if (!isWanted()) return;
      const [ns, to] = [random.pick([TRUNK, ...forks()]), random.pick(groups)];
      await this.caller.once(`move of ${ns} to group ${to}`, ({ namespaces }) => namespaces.move(ns, to));
    }
  }

  /** Returns a put with a body that no other put has. */
  put(id: string): Extract<Operation, { op: 'put' }> {
    const tags = BULKY_IDS.includes(id) ? MANY_TAGS : {};
    return { op: 'put', id, type: 'thing', bodyJson: bodyJsonOf(MARK, ++this.bodies), tags, parents: [] };
  }
}

export function keyedWrite(ns: string, operations: readonly Operation[], key: string): Request<Done> {
  const idempotency = { key, fingerprint: key };
  return (engine, limit) => engine.write({ kind: 'write', ns, operations, idempotency }, limit).then(doneOf);
}

export type Done = Extract<CommandOutcome, { kind: 'done' }>;

export function doneOf(outcome: CommandOutcome): Done {
  if (outcome.kind === 'rejected') throw new StateError(outcome.code, outcome.detail);
  return outcome;
}
