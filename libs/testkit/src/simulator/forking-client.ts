import { isDeepStrictEqual } from 'node:util';
import { LIMITS, type NamespaceOrigin, type Operation, StateError } from '#contracts';
import { type Forked, PastReads } from '#replication';
import { SimulationFailure } from './failure';
import { type AskedFork, type AskedMerge, type Bodies, type ForkRules, TRUNK } from './fork-rules';
import { PatientCaller, type Request } from './patient-caller';
import type { SeededStream } from './random';
import { type Done, doneOf, EDITED_IDS, keyedWrite, type Trunk } from './trunk';
import type { World } from './world';

/** Counters that show that the checks had something to check. */
export interface ForkSights {
  forks: number;
  merges: number;
  conflicts: number;
  /** Forks and merges that succeeded after a try with an unknown outcome. */
  recovered: number;
}

export interface ForkingClientOptions {
  readonly name: string;
  readonly world: World;
  readonly random: SeededStream;
  readonly trunk: Trunk;
  readonly rules: ForkRules;
  readonly sights: ForkSights;
}

const LINEARIZABLE = { kind: 'linearizable' } as const;
const REPEATS_SHARE = 0.3;

/** Forks the trunk, edits the fork and merges it, several times. Then it takes a new name, or empties this one. */
export class ForkingClient {
  /** The name of the current fork. */
  target = '';
  private readonly caller: PatientCaller;
  private requests = 0;

  constructor(private readonly options: ForkingClientOptions) {
    this.caller = new PatientCaller(options.world, options.random, options.name);
  }

  /** Always completes the current fork and its merge, which shows that they succeed after the faults. */
  async runWhile(isWanted: () => boolean): Promise<void> {
    const { random, name } = this.options;
    let isEmptied = false;
    do {
      if (!isEmptied) this.target = `agent://${name}/${++this.requests}`;
      const bodies = await this.use(await this.fork(), isWanted);
      isEmptied = bodies !== undefined && random.chance(0.5);
      if (bodies && isEmptied) await this.write([...bodies.keys()].map((id) => ({ op: 'delete', id })));
    } while (isWanted());
  }

  /** Returns the bodies of the fork, or `undefined` if it must be left alone because a request may still be running. */
  private async use(base: Bodies | undefined, isWanted: () => boolean): Promise<Bodies | undefined> {
    if (base === undefined) return undefined;
    let theirs = base;
    do {
      theirs = await this.edit(theirs);
      const result = await this.merge(base, theirs);
      if (result === 'unknown') return undefined;
      if (result === 'merged') base = theirs;
    } while (isWanted() && this.options.random.chance(0.6));
    return theirs;
  }

  private async fork(): Promise<Bodies | undefined> {
    const { world, random, rules, sights, name } = this.options;
    const past = random.chance(0.3) ? random.pick(world.decided.batches(TRUNK).slice(-8)) : undefined;
    const asked = { to: this.target, atSeq: past?.commitSeq, knownBefore: rules.lastChange };
    const key = random.chance(0.85) ? this.newKey('fork') : undefined;
    const request: Request<Forked> = ({ forks }, limit) =>
      forks.fork(
        {
          ns: TRUNK,
          to: asked.to,
          at: past && { seq: past.commitSeq },
          client: name,
          idempotency: key === undefined ? undefined : { key, fingerprint: key },
          authorizeDeletion: () => undefined,
        },
        limit,
      );
    const what = `fork to ${asked.to}`;
    const { last, hasUnknown } =
      key === undefined
        ? { last: await this.caller.once(what, request), hasUnknown: false }
        : await this.caller.repeat(what, request, (mayExist) => this.checkFailedFork(asked, mayExist));
    if (last instanceof StateError) {
      if (key !== undefined) this.allowRefusal(what, last);
      await this.checkFailedFork(asked, hasUnknown || last.code === 'timeout');
      return undefined;
    }
    sights.forks++;
    if (hasUnknown) sights.recovered++;
    if (key !== undefined && random.chance(REPEATS_SHARE)) {
      const again = await this.caller.untilDone(what, request);
      expectEqual(what, responseOf(again), responseOf({ ...last, isReplayed: true }));
    }
    return rules.checkFork(asked, last.origin, (await this.readTarget()).objects);
  }

  /** A fork is absent or complete at any moment. */
  private async checkFailedFork(asked: AskedFork, mayExist: boolean): Promise<void> {
    const { objects, origin } = await this.readTarget();
    if (objects.length === 0) return;
    if (!mayExist || !origin) throw new SimulationFailure(`${asked.to} has objects, but its fork failed`);
    this.options.rules.checkFork(asked, origin, objects);
  }

  private readTarget(): Promise<{ objects: readonly Uint8Array[]; origin: NamespaceOrigin | undefined }> {
    const ns = this.target;
    return this.caller.untilDone(`list of ${ns}`, async (engine, limit) => {
      const reads = new PastReads(engine, { consistency: LINEARIZABLE, ...limit });
      const { objects } = await reads.read({ kind: 'list', ns, limit: LIMITS.pageRows }, 'page');
      return { objects, origin: (await reads.timeline(ns)).origin };
    });
  }

  private async edit(before: Bodies): Promise<Bodies> {
    const { random, trunk } = this.options;
    const operations = EDITED_IDS.filter(() => random.chance(0.35)).map((id) =>
      before.has(id) && random.chance(0.3) ? ({ op: 'delete', id } as const) : trunk.put(id),
    );
    if (operations.length > 0) await this.write(operations);
    const after = new Map(before);
    for (const operation of operations) {
      if (operation.op === 'put') after.set(operation.id, operation.bodyJson);
      else after.delete(operation.id);
    }
    await this.caller.pause(30);
    return after;
  }

  private async merge(base: Bodies, theirs: Bodies): Promise<'merged' | 'refused' | 'unknown'> {
    const { random, rules, sights, name } = this.options;
    const key = this.newKey('merge');
    const onConflict = random.pick(['fail', 'ours', 'theirs'] as const);
    const asked: AskedMerge = { key, onConflict, base, theirs, knownBefore: rules.lastChange };
    const merge = {
      ns: TRUNK,
      from: this.target,
      onConflict,
      client: name,
      bodyLimitBytes: LIMITS.writeBytes,
      idempotency: { key, fingerprint: key },
      provenance: { by: key },
      authorizeDeletion: () => undefined,
    };
    const request: Request<Done> = ({ forks }, limit) => forks.merge(merge, limit).then(doneOf);
    const what = `${key} from ${merge.from} (${onConflict})`;
    rules.sending(asked);
    const { last, hasUnknown } = await this.caller.repeat(what, request);
    if (last instanceof StateError) {
      if (last.code === 'merge_conflict') {
        sights.conflicts++;
        rules.checkConflict(asked);
      } else this.allowRefusal(what, last);
      if (hasUnknown) return 'unknown';
      rules.wasRefused(asked);
      return 'refused';
    }
    const [result] = last.results;
    if (result?.kind !== 'merged') throw new SimulationFailure(`${what} returned ${result?.kind}`);
    rules.checkMerged(asked, last.commitSeq, result.counts);
    sights.merges++;
    if (hasUnknown) sights.recovered++;
    if (random.chance(REPEATS_SHARE))
      expectEqual(what, await this.caller.untilDone(what, request), { ...last, replayed: true });
    return 'merged';
  }

  private async write(operations: readonly Operation[]): Promise<void> {
    const key = this.newKey('write');
    await this.caller.untilDone(`${key} to ${this.target}`, keyedWrite(this.target, operations, key));
  }

  /** A step back of all clocks leaves groups with different times, which refuse each other's data. */
  private allowRefusal(what: string, error: StateError): void {
    if (error.code === 'conflict' && error.message.includes('ahead of group')) return;
    if (error.code !== 'compacted' || !this.options.world.forgets)
      throw new SimulationFailure(`${what} failed with ${error.code}: ${error.message}`, { cause: error });
  }

  private newKey(kind: string): string {
    return `${kind} ${++this.requests} of ${this.options.name}`;
  }
}

function responseOf({ origin: { source, seq, copied }, isReplayed }: Forked): object {
  return { source, seq, copied, isReplayed };
}

function expectEqual(what: string, retry: object, first: object): void {
  if (isDeepStrictEqual(JSON.parse(JSON.stringify(retry)), JSON.parse(JSON.stringify(first)))) return;
  throw new SimulationFailure(
    `a retry of ${what} returned ${JSON.stringify(retry)} instead of ${JSON.stringify(first)}`,
  );
}
