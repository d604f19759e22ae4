import { RUN_IDS, RUN_STATES, RUN_TYPES, StateError } from '#contracts';
import { NO_SETTINGS } from '#replication';
import { SimulationFailure } from '../failure';
import { RunAttempt } from '../run-attempt';
import { parsed } from '../run-client';
import {
  checkFinished,
  checkQueues,
  isUnfinished,
  type RunBody,
  type RunObject,
  runsIn,
  type Step,
} from '../run-rules';
import { TenantCaller, type TenantContext } from './tenant-caller';
import { TENANT_MARK, TENANT_PREFIX } from './tenants';

const PREFIX = `${TENANT_PREFIX}pool-`;
const PATTERNS = [{ text: PREFIX, isPrefix: true }];
/** It sends further runs until those of the others have finished, so they starve unless tenants take turns. */
const BUSY = `${PREFIX}busy`;
const QUIET = [`${PREFIX}a`, `${PREFIX}b`, `${PREFIX}c`];
const QUIET_RUNS = 9;
const BUSY_BACKLOG = 4;
/** Its sleep ends while another run has the only slot of the tenant. */
const BUSY_SCRIPT: readonly Step[] = [
  ['sleep', 's0'],
  ['once', 's1'],
];
const MAX_RUNNING = 1;
const WORKERS = 4;
const KINDS = ['emit', 'once', 'once', 'ask', 'sleep', 'child'] as const;
/** Short enough to expire while a worker is busy or a node is down. */
const LEASE_TTLS_MS = [300, 800, 1_500];
const READY = { prefix: RUN_IDS.queue, typePrefix: RUN_TYPES.queue, tags: { state: 'ready' } };
const LINEARIZABLE = { kind: 'linearizable' } as const;

/**
 * Dying workers serve several tenants through one pattern, while the pin above it changes. No tenant has more running runs
 * than `max_running`, every run finishes, and the list and the summary of the pattern match the objects.
 */
export class Pool {
  /** The runs that were checked as done, and those that continued in their worker after a wait. */
  readonly sights = { doneRuns: 0, resumedRuns: 0 };
  isDone = false;
  private isServing = true;
  private hasFaults = true;
  private sent = 0;
  private quietRuns = 0;
  private readonly acknowledged = new Map<string, Map<string, string>>();

  constructor(private readonly context: Omit<TenantContext, 'sights'>) {}

  start(): void {
    this.run().catch((error: unknown) => this.context.world.broken(error));
  }

  end(): void {
    this.hasFaults = false;
  }

  private async run(): Promise<void> {
    await this.limitTenants();
    const workers = Array.from({ length: WORKERS }, (_, at) => this.work(`pool worker ${at + 1}`));
    await Promise.all([this.sendAndAnswer(), ...workers]);
    await this.judge();
    this.isDone = true;
  }

  /** A setting applies once a leader has it, so no run is sent before all nodes do. */
  private async limitTenants(): Promise<void> {
    const operator = this.caller('operator of the pool');
    await operator.configure('max_running', (engine) =>
      engine.namespaces.set(`${PREFIX}*`, { ...NO_SETTINGS, maxRunning: MAX_RUNNING }),
    );
    const informed = new Set<number>();
    while (this.context.members().some(({ member }) => !informed.has(member))) {
      for (const { member, isUp, node } of this.context.members())
        if (isUp && node?.engine.namespaces.settings(BUSY)?.maxRunning !== undefined) informed.add(member);
      await operator.pause(20);
    }
  }

  private async sendAndAnswer(): Promise<void> {
    const caller = this.caller('callers of the pool');
    const random = this.context.random.fork('inputs');
    while (this.isServing) {
      await caller.pause(100);
      const open = new Map<string, readonly RunBody[]>();
      for (const ns of [BUSY, ...QUIET]) open.set(ns, await this.openRuns(caller, ns));
      for (const [ns, runs] of open)
        for (const { id, questions } of runs)
          for (const { id: question } of questions)
            await caller.act(ns, { type: 'answer', id, question, valueJson: 'true', limitBytes: 1e6 });
      const isQuietDone = this.quietRuns === QUIET_RUNS && QUIET.every((ns) => open.get(ns)?.length === 0);
      const backlog = open.get(BUSY)?.length ?? 0;
      if (!isQuietDone)
        for (let at = backlog; at < BUSY_BACKLOG; at++) await this.send(caller, BUSY, BUSY_SCRIPT);
      if (this.quietRuns < QUIET_RUNS && random.chance(this.hasFaults ? 0.5 : 1)) {
        const script = Array.from({ length: 1 + random.below(3) }, (_, at): Step => [
          random.pick(KINDS),
          `s${at}`,
        ]);
        await this.send(caller, random.pick(QUIET), script);
        this.quietRuns++;
      }
      this.isServing = !isQuietDone || backlog > 0;
    }
  }

  private async send(caller: TenantCaller, ns: string, script: readonly Step[]): Promise<void> {
    const number = ++this.sent;
    // Pins hold for the names of runs, too.
    const names = {
      id: `${TENANT_MARK}${number}`,
      thread: `${TENANT_MARK}${number}`,
      key: `${number}`.padStart(32, 'f'),
    };
    const agent = number % 3 === 0 ? 'other' : undefined;
    await caller.act(ns, {
      type: 'send',
      ...names,
      agent,
      inputJson: JSON.stringify(script),
      ifBusy: 'queue',
      retentionSeconds: 1e9,
    });
  }

  private async openRuns(caller: TenantCaller, ns: string): Promise<readonly RunBody[]> {
    const objects = await caller.objects(ns);
    checkQueues(ns, objects);
    const running = objects.filter(
      ({ type, tags }) => type === RUN_TYPES.run && tags['status'] === 'running',
    );
    if (running.length > MAX_RUNNING) await this.checkLimit(caller, ns, running);
    return runsIn(objects).filter(isUnfinished);
  }

  /** The run of a dead worker is still `running`, but has no place. */
  private async checkLimit(caller: TenantCaller, ns: string, running: readonly RunObject[]): Promise<void> {
    const areLeased = await Promise.all(running.map((run) => caller.isLeased(ns, run)));
    const ids = running.filter((_, at) => areLeased[at]).map(({ id }) => id);
    if (ids.length > MAX_RUNNING)
      throw new SimulationFailure(`${ns} has exceeded max_running with ${ids.join(', ')}`);
  }

  private async work(name: string): Promise<void> {
    const client = this.caller(name);
    const random = this.context.random.fork(name);
    const onStored = (ns: string, { key }: RunBody, effect: string, value: string): void => {
      const results = this.acknowledged.get(key) ?? new Map<string, string>();
      if (results.has(effect))
        throw new SimulationFailure(`${name} has repeated the stored effect ${effect} in ${ns}`);
      this.acknowledged.set(key, results.set(effect, value));
    };
    const options = { name, client, random, onStored, onResumed: (): void => void this.sights.resumedRuns++ };
    while (this.isServing) {
      const agents = random.pick([[null], ['other'], [null, 'other']]);
      const runs = { maxAttempts: 1_000, retryDelayMs: 1, listener: name, agents };
      const claim = {
        patterns: PATTERNS,
        filter: READY,
        owner: name,
        ttlMs: random.pick(LEASE_TTLS_MS),
        limit: 2,
        waitMs: 150,
        runs,
      };
      const claimed = await client.once('claim of the pool', (engine, limit) =>
        engine.pools.claim(claim, { ...limit, signal: new AbortController().signal }),
      );
      if (claimed instanceof StateError) await client.pause(20);
      const attempts = (claimed instanceof StateError ? [] : claimed.claims).map(async ({ ns, outcome }) => {
        const [run, lease, ...others] = outcome.results;
        if (others.some(({ kind }) => kind === 'object'))
          throw new SimulationFailure(`one claim has started several runs of ${ns}`);
        if (run?.kind !== 'object' || lease?.kind !== 'lease')
          throw new SimulationFailure('a claim has no run');
        await new RunAttempt(
          options,
          ns,
          parsed<{ body: RunBody }>(run.json).body,
          lease.lease.token,
        ).follow();
      });
      await Promise.all(attempts);
    }
  }

  private async judge(): Promise<void> {
    const judge = this.caller('judge of the pool');
    const stored: string[] = [];
    for (const ns of [BUSY, ...QUIET])
      for (const run of runsIn(await judge.objects(ns))) {
        checkFinished(ns, run, await judge.events(ns, run.key), this.acknowledged.get(run.key) ?? new Map());
        if (run.status !== 'done')
          throw new SimulationFailure(`run ${run.id} of ${ns} is ${run.status}: ${run.error}`);
        stored.push(run.id);
      }
    this.sights.doneRuns = stored.length;
    // While the tenants change their regions, no node has them all.
    while (!(await this.isListed(judge, stored.sort()))) await judge.pause(200);
  }

  private async isListed(judge: TenantCaller, stored: readonly string[]): Promise<boolean> {
    const [page, { counts }] = await judge.untilDone('list of the pool', (engine, limit) => {
      const options = { consistency: LINEARIZABLE, ...limit };
      return Promise.all([
        engine.pools.list({ patterns: PATTERNS, limit: 1_000 }, options),
        engine.pools.summary(PATTERNS, options),
      ]);
    });
    const listed = page.objects.map((json) => parsed<{ body: RunBody }>(json).body.id).sort();
    const hasCounts = RUN_STATES.every((state) => counts[state] === (state === 'done' ? stored.length : 0));
    return hasCounts && listed.join() === stored.join();
  }

  private caller(name: string): TenantCaller {
    return new TenantCaller(this.context, name);
  }
}
