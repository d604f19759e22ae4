import { RUN_IDS, RUN_TYPES, StateError } from '#contracts';
import { NO_SETTINGS } from '#replication';
import { SimulationFailure } from './failure';
import type { Request } from './patient-caller';
import type { SeededStream } from './random';
import { RunClient } from './run-client';
import { checkFinished, checkQueues, isUnfinished, type RunBody, runsIn, type Step } from './run-rules';
import { RunWorker } from './run-worker';
import type { World } from './world';

const THREADS = ['a', 'b', 'c'];
const RUNS = 16;
const KINDS = ['emit', 'emit', 'emit', 'once', 'once', 'ask', 'sleep', 'child'] as const;

export interface RunningOptions {
  readonly world: World;
  readonly random: SeededStream;
  readonly regions: readonly string[];
  /** Makes the namespaces tenants: they get their settings from this prefix, and are rewound. */
  readonly prefix?: string | undefined;
}

/** Runs with dying workers, while an operator moves, forks, merges, erases and limits their namespace. */
export class Running {
  /** Runs that were checked as done, those that continued in their worker after a wait, and the disturbances that succeeded. */
  readonly sights = { doneRuns: 0, resumedRuns: 0, disturbedRuns: 0 };
  isDone = false;
  private isSending = true;
  private isServing = true;
  private readonly origin: string;
  private readonly fork: string;
  private readonly namespaces = new Set<string>();
  private readonly positions: number[] = [];
  /** By namespace and key, the acknowledged results of a run. */
  private readonly acknowledged = new Map<string, Map<string, string>>();
  /** The keys of the runs that the fork may have. A merge can replace their results. */
  private readonly forked = new Set<string>();
  private sent = 0;

  constructor(private readonly options: RunningOptions) {
    const { prefix = 'agent://' } = options;
    this.origin = `${prefix}runs`;
    this.fork = `${prefix}forked-runs`;
    this.namespaces.add(this.origin);
  }

  start(): void {
    this.run().catch((error: unknown) => this.options.world.broken(error));
  }

  /** No further run is sent, and no further disturbance begins. */
  end(): void {
    this.isSending = false;
  }

  private async run(): Promise<void> {
    const workers = Promise.all(
      ['run worker 1', 'run worker 2', 'run worker 3'].map((name) => this.work(name)),
    );
    let isQuiet = false;
    const changes = Promise.all([this.send(), this.disturb()]).then(() => (isQuiet = true));
    await Promise.all([workers, changes, this.approve(() => isQuiet)]);
    const client = this.client('judge of runs');
    for (const ns of this.namespaces) {
      for (const run of runsIn(await client.objects(ns))) {
        const results =
          ns === this.origin && this.isForked(run) ? undefined : this.acknowledged.get(`${ns} ${run.key}`);
        checkFinished(ns, run, await client.events(ns, run.key), results ?? new Map());
        if (run.status === 'done') this.sights.doneRuns++;
      }
    }
    this.isDone = true;
  }

  private isForked({ key, root }: RunBody): boolean {
    return this.forked.has(root === undefined ? key : keyOf(Number(root.slice(1))));
  }

  private async work(name: string): Promise<void> {
    const random = this.options.random.fork(name);
    const onStored = (ns: string, run: RunBody, effect: string, value: string): void => {
      const { key } = run;
      const results = this.acknowledged.get(`${ns} ${key}`) ?? new Map<string, string>();
      if (results.has(effect) && !this.isForked(run))
        throw new SimulationFailure(`${name} has repeated the stored effect ${effect} in ${ns}`);
      this.acknowledged.set(`${ns} ${key}`, results.set(effect, value));
    };
    const onResumed = (): void => void this.sights.resumedRuns++;
    const worker = new RunWorker({ name, client: this.client(name), random, onStored, onResumed });
    while (this.isServing) await worker.takeTurn(random.pick([...this.namespaces]));
  }

  private async send(): Promise<void> {
    const [client, random] = [this.client('sender of runs'), this.options.random.fork('inputs')];
    while (this.isSending && this.sent < RUNS) {
      await client.pause(120);
      const input = Array.from({ length: 1 + random.below(5) }, (_, at): Step => [
        random.pick(KINDS),
        `s${at}`,
      ]);
      const names = { id: `r${++this.sent}`, key: keyOf(this.sent), thread: random.pick(THREADS) };
      const ifBusy = random.chance(0.1) ? 'interrupt' : 'queue';
      const action = {
        type: 'send',
        ...names,
        inputJson: JSON.stringify(input),
        ifBusy,
        retentionSeconds: 1e9,
        delayMs: random.pick([0, 0, 0, 400]),
        timeoutMs: random.pick([undefined, undefined, undefined, 1_000]),
      } as const;
      const ns = random.pick([...this.namespaces]);
      const outcome = await client.act(ns, action);
      if (outcome?.kind === 'done' && ns === this.origin) this.positions.push(outcome.commitSeq);
    }
  }

  /** Answers questions and checks the queues, until no run is left after the last change. */
  private async approve(isQuiet: () => boolean): Promise<void> {
    const [client, random] = [this.client('approver'), this.options.random.fork('answers')];
    while (this.isServing) {
      await client.pause(100);
      let isOver = isQuiet();
      for (const ns of [...this.namespaces]) {
        const objects = await client.objects(ns);
        checkQueues(ns, objects);
        const open = runsIn(objects).filter(isUnfinished);
        isOver &&= open.length === 0 && objects.every(({ type }) => !type.startsWith(RUN_TYPES.queue));
        for (const {
          id,
          questions: [asked],
        } of open) {
          if (random.chance(0.01)) await client.act(ns, { type: 'stop', id });
          else if (asked && random.chance(0.5))
            await client.act(ns, {
              type: 'answer',
              id,
              question: asked.id,
              valueJson: 'true',
              limitBytes: 1e6,
            });
        }
      }
      this.isServing = !isOver;
    }
  }

  private async disturb(): Promise<void> {
    const [client, random] = [this.client('operator of runs'), this.options.random.fork('disturbances')];
    for (let left = 8; this.isSending && left > 0; left--) {
      await client.pause(250);
      const kind = random.pick([
        'fork',
        'fork',
        'merge',
        'merge',
        'erase',
        'delete',
        'terminate',
        this.options.prefix === undefined ? 'settings' : 'rewind',
      ] as const);
      if (kind === 'merge' && !this.namespaces.has(this.fork)) continue;
      if (kind === 'fork') this.namespaces.add(this.fork);
      const { last } = await client.repeat(kind, this.disturbance(kind, random, `disturbance ${left}`));
      if (!(last instanceof StateError)) this.sights.disturbedRuns++;
    }
  }

  private disturbance(
    kind: 'fork' | 'merge' | 'erase' | 'delete' | 'terminate' | 'settings' | 'rewind',
    random: SeededStream,
    key: string,
  ): Request<unknown> {
    const [ns, thread] = [this.origin, random.pick(THREADS)];
    const idempotency = { key, fingerprint: key };
    const sender = { ns, client: key, idempotency, authorizeDeletion: (): void => undefined };
    switch (kind) {
      case 'fork': {
        const at = { seq: random.pick([1, ...this.positions.slice(-3)]) };
        for (let number = 1; number <= this.sent; number++) this.forked.add(keyOf(number));
        return (engine, limit) => engine.forks.fork({ ...sender, to: this.fork, at }, limit);
      }
      case 'merge': {
        const request = {
          ...sender,
          from: this.fork,
          onConflict: random.pick(['ours', 'theirs'] as const),
          bodyLimitBytes: 1e6,
        };
        for (let number = 1; number <= RUNS; number++) this.forked.add(keyOf(number));
        return (engine, limit) => engine.forks.merge(request, limit);
      }
      case 'erase': {
        const one = { gte: `${RUN_IDS.run}r${this.sent}`, lte: `${RUN_IDS.run}r${this.sent}` };
        const filter = random.chance(0.5) ? { ids: one } : { prefix: 'other/', runsOf: thread };
        return (engine, limit) =>
          engine.write(
            { kind: 'erasure', ns, filter, digestsKeys: true, coversStreams: true, idempotency },
            limit,
          );
      }
      case 'delete': {
        const operations = [{ op: 'delete', id: RUN_IDS.queue + thread }] as const;
        return (engine, limit) => engine.write({ kind: 'write', ns, operations, idempotency }, limit);
      }
      case 'terminate':
        return (engine, limit) =>
          engine.write({ kind: 'runs', ns, action: { type: 'terminate', thread }, idempotency }, limit);
      case 'rewind': {
        const at = { seq: random.pick([1, ...this.positions]) };
        return (engine, limit) => engine.rewinds.rewind({ ns, at, idempotency }, limit);
      }
      case 'settings': {
        const { regions } = this.options;
        const pin =
          regions.length > 1 && random.chance(0.7)
            ? regions.filter((one) => one !== random.pick(regions))
            : [];
        const settings = {
          ...NO_SETTINGS,
          regions: pin.length > 0 ? pin : undefined,
          quota: { objects: random.pick([4, 12, 1_000]) },
        };
        return (engine) => engine.namespaces.set(ns, settings);
      }
    }
  }

  private client(name: string): RunClient {
    return new RunClient(this.options.world, this.options.random.fork(`requests of ${name}`), name);
  }
}

const keyOf = (number: number): string => `${number}`.padStart(32, '0');
