import type { Operation, SendRun } from '#contracts';
import { SimulationFailure } from '../failure';
import type { SeededStream } from '../random';
import { checkFinished, checkQueues, isUnfinished, type RunBody, runsIn, type Step } from '../run-rules';
import { RunWorker } from '../run-worker';
import type { World } from '../world';
import { CHATS, ORIGIN, putTrigger, type Ticket, TICKET_PREFIX, TRIGGER_IDS } from './definitions';
import { FiringRules } from './firing-rules';
import { checkEnds, checkMessages } from './message-rules';
import { WakeCaller } from './wake-caller';
import { WakeOperator } from './wake-operator';

export interface WakingOptions {
  readonly world: World;
  readonly random: SeededStream;
  readonly regions: readonly string[];
}

/** The origin or a fork, with the responses that its clients and workers have received. */
interface Served {
  readonly ns: string;
  readonly acknowledged: Set<string>;
  readonly started: Set<string>;
  /** By the key of a run, the results of its effects and takes. */
  readonly results: Map<string, Map<string, string>>;
  isServing: boolean;
}

const WORKERS = 4;
/** With these limits, all objects of runs fit into one page. */
const MOST_MESSAGES = 40;
const MOST_TICKETS = 80;
const TOPICS = [undefined, undefined, 'steer'];

/** Messages and triggers with dying workers, while an operator moves, forks, rewinds and limits their namespace. */
export class Waking {
  isDone = false;
  private hasFaults = true;
  private isDisturbed = true;
  private messages = 0;
  private tickets = 0;
  private readonly ends = { takenMessages: 0, ranMessages: 0 };
  private readonly positions: number[] = [];
  private readonly forks: Promise<void>[] = [];
  private readonly rules: FiringRules;
  private readonly operator: WakeOperator;

  constructor(private readonly options: WakingOptions) {
    this.rules = new FiringRules(options.world);
    this.operator = new WakeOperator({
      ...options,
      random: options.random.fork('operator'),
      rules: this.rules,
      positions: this.positions,
      onFork: (ns) =>
        this.forks.push(this.useFork(ns).catch((error: unknown) => options.world.broken(error))),
    });
  }

  /** Counters that show that the checks had something to check. */
  get sights(): Readonly<Record<string, number>> {
    return { ...this.ends, ...this.rules.sights, ...this.operator.sights };
  }

  start(): void {
    this.run().catch((error: unknown) => this.options.world.broken(error));
  }

  /** The faults have ended. The operator completes its round. */
  end(): void {
    this.hasFaults = false;
  }

  private async run(): Promise<void> {
    const caller = this.caller('owner of triggers');
    for (const id of TRIGGER_IDS)
      this.positions.push(await caller.commit(id, { kind: 'runs', ns: ORIGIN, action: putTrigger(id) }));
    await this.serve(ORIGIN, WORKERS, async (origin) => {
      const disturbances = this.operator
        .disturbWhile(() => this.hasFaults)
        .then(() => (this.isDisturbed = false));
      await Promise.all([disturbances, this.sendMessages(origin), this.writeTickets()]);
      const { firedTimes } = this.rules.sights;
      while (this.rules.sights.firedTimes === firedTimes) await caller.pause(100);
      const action = { type: 'delete_trigger', id: 'schedule' } as const;
      await caller.commit('end of the schedule', { kind: 'runs', ns: ORIGIN, action });
      this.rules.advance();
      while (this.rules.owesFirings) await caller.pause(100);
    });
    await Promise.all(this.forks);
    this.isDone = true;
  }

  private useFork(ns: string): Promise<void> {
    return this.serve(ns, 1, async (fork) => {
      const caller = this.caller(`user of ${ns}`);
      const random = this.options.random.fork(ns);
      const operations = [this.putTicket(random, { status: 'open', isUrgent: true })];
      await caller.commit('ticket of the fork', { kind: 'write', ns, operations });
      await this.send(caller, fork, this.message(random.pick(CHATS), undefined, []));
    });
  }

  /** Works on a namespace and checks it, until `use` has ended and all runs have finished. */
  private async serve(ns: string, workers: number, use: (served: Served) => Promise<void>): Promise<void> {
    const served: Served = {
      ns,
      acknowledged: new Set(),
      started: new Set(),
      results: new Map(),
      isServing: true,
    };
    let isUsed = true;
    await Promise.all([
      use(served).then(() => (isUsed = false)),
      this.inspect(served, () => isUsed),
      ...Array.from({ length: workers }, (_, at) => this.work(served, `worker ${at + 1} of ${ns}`)),
    ]);
  }

  private async work(served: Served, name: string): Promise<void> {
    const { ns, started, results } = served;
    const worker = new RunWorker({
      name,
      client: this.caller(name),
      random: this.options.random.fork(name),
      settings: { supportsWakes: true, maxAttempts: 1_000, retryDelayMs: 1 },
      onStarted: ({ id }) => void started.add(id),
      onStored: (_, { id, key }, step, value) => {
        const stored = results.get(key) ?? new Map<string, string>();
        if ((stored.get(step) ?? value) !== value)
          throw new SimulationFailure(`step ${step} of run ${id} of ${ns} has had two results`);
        results.set(key, stored.set(step, value));
      },
      onResumed: () => undefined,
    });
    while (served.isServing) await worker.takeTurn(ns);
  }

  private async inspect(served: Served, isUsed: () => boolean): Promise<void> {
    const { ns } = served;
    const caller = this.caller(`inspector of ${ns}`);
    for (;;) {
      await caller.pause(200);
      const isQuiet = !isUsed();
      const objects = await caller.objects(ns);
      while (this.operator.isRewinding) await caller.pause(50);
      this.rules.advance();
      checkMessages(ns, objects, served.started);
      checkQueues(ns, objects);
      if (ns !== ORIGIN) this.rules.checkFork(ns, objects);
      const open = runsIn(objects).filter(isUnfinished);
      if (isQuiet && open.length === 0) return this.judge(served, runsIn(objects));
      // A `receive` without a timeout needs a message.
      for (const { thread, sleeps = [] } of open)
        for (const { receives, topic } of sleeps)
          if (receives) await this.send(caller, served, this.message(thread, topic, []));
    }
  }

  private judge(served: Served, runs: readonly RunBody[]): void {
    const { ns, acknowledged, results } = served;
    served.isServing = false;
    checkEnds(ns, runs, served);
    for (const run of runs) {
      if (run.taken_by !== undefined) this.ends.takenMessages++;
      else if (acknowledged.has(run.id) && run.status === 'done') this.ends.ranMessages++;
      // No script emits events.
      checkFinished(ns, run, [], results.get(run.key) ?? new Map());
    }
  }

  private async sendMessages(origin: Served): Promise<void> {
    const caller = this.caller('sender of messages');
    const random = this.options.random.fork('messages');
    for (let sent = 0; this.isDisturbed && sent < MOST_MESSAGES; sent++) {
      await caller.pause(random.pick([10, 300]));
      const message = this.message(random.pick(CHATS), random.pick(TOPICS), scriptOf(random));
      await this.send(caller, origin, message, random.chance(0.25) ? [this.putTicket(random)] : undefined);
    }
  }

  private async send(
    caller: WakeCaller,
    { ns, acknowledged }: Served,
    message: SendRun,
    operations?: readonly Operation[],
  ): Promise<void> {
    const action = operations ? ({ type: 'batch', operations, sends: [message] } as const) : message;
    await caller.commit(message.id, { kind: 'runs', ns, action });
    acknowledged.add(message.id);
  }

  private async writeTickets(): Promise<void> {
    const caller = this.caller('writer of tickets');
    const random = this.options.random.fork('tickets');
    while (this.isDisturbed && this.tickets < MOST_TICKETS) {
      await caller.pause(random.pick([10, 300]));
      const operations = [this.putTicket(random)];
      const key = `ticket ${this.tickets}`;
      this.positions.push(await caller.commit(key, { kind: 'write', ns: ORIGIN, operations }));
    }
  }

  private message(thread: string, topic: string | undefined, script: readonly Step[]): SendRun {
    const number = ++this.messages;
    return {
      type: 'send',
      id: `m${number}`,
      key: `${number}`.padStart(32, '0'),
      thread,
      topic,
      inputJson: JSON.stringify(script),
      ifBusy: 'join',
      retentionSeconds: 1e9,
    };
  }

  /** An object gets a few writes in a row, so that their firings can join. */
  private putTicket(random: SeededStream, fields?: Omit<Ticket, 'serial'>): Operation {
    const serial = ++this.tickets;
    const status = random.chance(0.7) ? 'open' : 'closed';
    const ticket: Ticket = { status, isUrgent: random.chance(0.25), ...fields, serial };
    const id = TICKET_PREFIX + (Math.floor(serial / 4) + random.below(2));
    return { op: 'put', id, type: 'ticket', bodyJson: JSON.stringify(ticket), tags: {}, parents: [] };
  }

  private caller(name: string): WakeCaller {
    return new WakeCaller(this.options, name);
  }
}

function scriptOf(random: SeededStream): readonly Step[] {
  const topic = random.pick(TOPICS);
  const step = (kind: Step[0], name: string): Step => (topic ? [kind, name, topic] : [kind, name]);
  return random.pick([
    [step('once', 's0')],
    [step('once', 's0'), step('take', 's1')],
    [step('receive', 's0'), step('take', 's1')],
    [step('take', 's0'), step('receive', 's1'), step('take', 's2')],
  ]);
}
