import type { CommandOutcome, Lease, Operation } from '#contracts';
import { type Engine } from '#replication';
import { evaluateRead } from '#state-machine';
import { Caller, type CallerOptions } from './caller';
import { SimulationFailure } from './failure';
import type { SimHost } from './sim-host';

export const TASKS = 'agent://tasks';
const TASK_COUNT = 8;
const WORKERS = 3;
/** Short enough to expire while a worker is busy or a node is down. */
const LEASE_TTLS_MS = [80, 300, 1_200];
const DIES_SHARE = 0.15;
const FAILS_SHARE = 0.15;
const DISCONNECTS_SHARE = 0.1;

interface Receipt {
  readonly worker: string;
  readonly lease: Lease;
  /** The log's time of the claim. */
  readonly fromMs: number;
  isReleased: boolean;
}

interface StoredTask {
  readonly id: string;
  readonly ts: string;
  readonly attempts: number;
}

type Outcome<Result> = Result | 'refused' | 'unknown';

/**
 * Workers that claim tasks, die, fail and finish, in a namespace of their own. A finished task gets another type, and
 * the same batch puts its receipt. A receipt that was put twice shows a task that was completed twice.
 */
export class TaskWorkers {
  private readonly callers: Caller[] = [];
  private readonly receipts = new Map<string, Receipt[]>();
  private stopped = false;
  private requests = 0;

  constructor(private readonly options: CallerOptions) {}

  start(): void {
    for (let at = 0; at < TASK_COUNT; at++) this.run((caller) => this.plan(caller, at));
    for (let at = 0; at < WORKERS; at++) this.run((caller) => this.work(caller, `worker ${at + 1}`));
  }

  stop(): void {
    this.stopped = true;
  }

  /** Whether all tasks are completed in the state of every node. Throws if one was completed twice. */
  areDone(hosts: readonly SimHost[]): boolean {
    return hosts.every(({ openStores }) => {
      const store = openStores.get(this.options.world.homeOf(TASKS));
      if (store === undefined) return true;
      return Array.from({ length: TASK_COUNT }, (_, at) => at).every((at) => {
        const read = evaluateRead(store, { kind: 'get', ns: TASKS, id: `receipt-${at}` });
        if (read.kind !== 'object') return false;
        const receipt = JSON.parse(Buffer.from(read.json).toString()) as Record<string, unknown>;
        if (receipt['created_seq'] !== receipt['commit_seq'])
          throw new SimulationFailure(`task ${at} was completed twice: ${JSON.stringify(receipt)}`);
        return true;
      });
    });
  }

  private run(program: (caller: Caller) => Promise<void>): void {
    const caller = new Caller(this.options);
    this.callers.push(caller);
    program(caller).catch((error: unknown) => this.options.world.broken(error));
  }

  /** Puts a task at some time during the run, however often that takes. */
  private async plan(caller: Caller, at: number): Promise<void> {
    const operation: Operation = {
      ...{ op: 'put', id: `task-${at}`, type: 'task', bodyJson: '1', tags: {}, parents: [] },
      ifNoneMatch: true,
    };
    await this.pause(4_000);
    while (typeof (await this.write(caller, { operations: [operation] })) === 'string') await this.pause(100);
  }

  private async work(caller: Caller, worker: string): Promise<void> {
    const { random } = this.options;
    while (!this.stopped) {
      await this.pause(60);
      for (const { id, receipt } of await this.claim(caller, worker)) {
        if (random.chance(DIES_SHARE)) continue;
        await this.pause(random.pick(LEASE_TTLS_MS));
        const fence = { key: id, token: receipt.lease.token };
        const isFailed = random.chance(FAILS_SHARE);
        const notBeforeMs = receipt.fromMs + random.below(2_000);
        const operations: readonly Operation[] = isFailed
          ? [task(id, 'task', { notBeforeMs })]
          : [task(id, 'done'), task(id.replace('task', 'receipt'), 'receipt')];
        await this.untilKnown((key) => this.write(caller, { operations, fence, key }));
        if (!isFailed) continue;
        receipt.isReleased = true;
        const lease = { kind: 'lease', ns: TASKS, action: 'release', owner: worker, ...fence } as const;
        await this.ask(caller, `release ${id}`, (engine, timeoutMs) => engine.write(lease, { timeoutMs }));
      }
    }
  }

  private async claim(
    caller: Caller,
    worker: string,
  ): Promise<readonly { readonly id: string; readonly receipt: Receipt }[]> {
    const { random, world, tally } = this.options;
    const request = { ns: TASKS, filter: { type: 'task' }, owner: worker, limit: random.pick([1, 1, 2]) };
    const ttlMs = random.pick(LEASE_TTLS_MS);
    const outcome = await this.untilKnown((key) =>
      this.ask(caller, `claim of ${worker}`, (engine, timeoutMs) => {
        const client = new AbortController();
        if (random.chance(DISCONNECTS_SHARE))
          world.scheduler.after(random.below(timeoutMs), `${worker} disconnects`, () => client.abort());
        const idempotency = { key, fingerprint: key };
        // The engine may use its timeout twice: for the search, and for the command.
        const limits = { timeoutMs: timeoutMs / 4, signal: client.signal };
        return engine.claim({ ...request, ttlMs, waitMs: timeoutMs / 2, idempotency }, limits);
      }),
    );
    if (typeof outcome === 'string') return [];
    if (outcome.kind === 'rejected') throw new SimulationFailure(`a claim was rejected: ${outcome.detail}`);
    const claimed: { readonly id: string; readonly receipt: Receipt }[] = [];
    let object: StoredTask | undefined;
    for (const result of outcome.results) {
      if (result.kind === 'object') object = JSON.parse(Buffer.from(result.json).toString()) as StoredTask;
      if (result.kind !== 'lease' || object === undefined) continue;
      const receipt = { worker, lease: result.lease, fromMs: Date.parse(object.ts), isReleased: false };
      tally.claims++;
      if (object.attempts > 1) tally.reclaims++;
      this.receive(object.id, receipt);
      claimed.push({ id: object.id, receipt });
    }
    return claimed;
  }

  /** Two workers must never hold the same task at the same time. */
  private receive(id: string, receipt: Receipt): void {
    const known = this.receipts.get(id) ?? [];
    this.receipts.set(id, known);
    known.push(receipt);
    known.sort((left, right) => left.lease.token - right.lease.token);
    for (const [at, later] of known.entries()) {
      const earlier = known[at - 1];
      if (earlier === undefined || earlier.isReleased || earlier.lease.expiresAtMs <= later.fromMs) continue;
      throw new SimulationFailure(
        `${later.worker} received ${id} at ${later.fromMs}, but ${earlier.worker} holds it until ${earlier.lease.expiresAtMs}`,
      );
    }
  }

  private write(
    caller: Caller,
    request: {
      readonly operations: readonly Operation[];
      readonly fence?: { readonly key: string; readonly token: number };
      readonly key?: string;
    },
  ): Promise<Outcome<CommandOutcome>> {
    const { operations, fence, key } = request;
    const idempotency = key === undefined ? {} : { idempotency: { key, fingerprint: key } };
    const command = {
      kind: 'write',
      ns: TASKS,
      operations,
      ...(fence && { fence }),
      ...idempotency,
    } as const;
    const what = `write of ${operations.map(({ id }) => id).join(', ')}`;
    return this.ask(caller, what, (engine, timeoutMs) => engine.write(command, { timeoutMs }));
  }

  /** Sends a request to one node after another, with the same idempotency key, while its outcome is unknown. */
  private async untilKnown<Result>(
    send: (key: string) => Promise<Outcome<Result>>,
  ): Promise<Outcome<Result>> {
    const key = `task request ${++this.requests}`;
    for (;;) {
      const outcome = await send(key);
      if (outcome !== 'unknown' || this.stopped) return outcome;
      await this.pause(100);
    }
  }

  private async ask<Result>(
    caller: Caller,
    what: string,
    start: (engine: Engine, timeoutMs: number) => Promise<Result>,
  ): Promise<Outcome<Result>> {
    const { world, random } = this.options;
    const up = [...world.hosts.values()].filter(({ isUp }) => isUp);
    if (up.length === 0) return 'refused';
    const host = random.pick(up);
    return new Promise((resolve) => {
      let outcome: Outcome<Result> = 'unknown';
      caller.ask(
        host,
        what,
        (timeoutMs) => start((host.node as { readonly engine: Engine }).engine, timeoutMs),
        {
          onResponse: (result) => {
            outcome = result;
            return 'a response';
          },
          onRejected: () => (outcome = 'refused'),
          onUnknown: () => undefined,
          onEnd: () => resolve(outcome),
        },
      );
    });
  }

  private pause(meanMs: number): Promise<void> {
    const { world, random, name } = this.options;
    return new Promise((resolve) => {
      world.scheduler.after(random.between(1, 2 * meanMs), `${name} continues`, resolve);
    });
  }
}

function task(id: string, type: string, more: { readonly notBeforeMs?: number } = {}): Operation {
  return { op: 'put', id, type, bodyJson: '1', tags: {}, parents: [], ...more };
}
