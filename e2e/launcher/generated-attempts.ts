// Generates the events of a run's attempts for the replay machine. It plays the handler, the driver and the journal: it
// reacts to the actions of TypeScript's machine, and gives each attempt the notes and outcomes of the earlier ones.
import type { SeededStream } from '#testkit';
import { ReplayMachine } from '../../sdks/typescript/client/src/runs/replay/machine';
import type {
  CallEvent,
  Note,
  OutcomeEvent,
  ReplayAction,
  ReplayEvent,
  StepEvent,
} from '../../sdks/typescript/client/src/runs/replay/messages';

export interface GeneratedAttempt {
  readonly notes: readonly Note[];
  readonly suspendAfterMs: number;
  readonly steps: readonly Step[];
}

interface Step {
  readonly event: ReplayEvent;
  readonly ms: number;
  readonly actions: readonly ReplayAction[];
}

/** A call in the code of the handler. */
interface PlannedCall extends Pick<CallEvent, 'kind' | 'name' | 'rule' | 'task' | 'branch' | 'suspends'> {
  /** It is inside the latest running function or block, if there is one. */
  readonly isNested: boolean;
  /** The handler makes it together with the previous call. */
  readonly isInBatch: boolean;
}

/** The data that outlasts an attempt. */
interface Journal {
  readonly notes: Note[];
  readonly outcomes: Map<string, OutcomeEvent>;
  readonly steps: Map<string, StepEvent>;
}

/** The weight of an event, which is 0 or `false` while it is impossible, and the function that creates it. */
type Move = readonly [weight: number | false, create: () => ReplayEvent];

const ATTEMPTS = 4;
/** After so many events, the worker is killed. */
const EVENTS_PER_ATTEMPT = 80;

export function generateAttempts(random: SeededStream): GeneratedAttempt[] {
  const plan = generatePlan(random);
  const journal: Journal = { notes: [], outcomes: new Map(), steps: new Map() };
  return Array.from({ length: ATTEMPTS }, () => {
    // A deploy, a cache or a semaphore leaves calls out, adds some, or changes their order.
    const calls = plan.filter(() => !random.chance(0.1));
    if (random.chance(0.3)) calls.splice(random.below(plan.length), 0, random.pick(generatePlan(random)));
    if (random.chance(0.2)) calls.push(...calls.splice(random.below(plan.length), 1));
    return new Simulation(random, journal, calls).run();
  });
}

function generatePlan(random: SeededStream): PlannedCall[] {
  const hasFramework = random.chance(0.25);
  const names = random.pick([[...'ab'], [...'abcdefgh']]);
  const hasBranches = random.chance(0.5);
  return Array.from({ length: 2 + random.below(8) }, () => {
    const kind = random.pick(['once', 'once', 'once', 'once', 'question', 'sleep', 'child'] as const);
    const task = hasFramework ? random.pick([undefined, 'tool', 'node']) : undefined;
    const rootRule = hasFramework && task === undefined ? 'resumed' : undefined;
    return {
      kind,
      name: random.pick(names),
      task,
      rule: task === 'tool' ? 'tool' : rootRule,
      branch: hasBranches ? random.below(3) : undefined,
      suspends: kind === 'question' && random.chance(0.15),
      isNested: random.chance(0.25),
      isInBatch: random.chance(0.4),
    };
  });
}

class Simulation {
  private readonly machine: ReplayMachine;
  private readonly notes: readonly Note[];
  private readonly suspendAfterMs: number;
  private readonly steps: Step[] = [];
  private readonly earlierPlaces: readonly string[];
  private readonly calls = new Map<number, CallEvent>();
  private readonly open = new Set<number>();
  /** The functions, blocks and waits that have started and not finished. */
  private readonly running = new Set<number>();
  private readonly durableWaits = new Set<number>();
  /** The calls whose errors the handler has got. */
  private readonly failed: number[] = [];
  /** The actions to which the driver still has to respond. */
  private readonly requests = new Set<'settle' | 'wake' | 'timer'>();
  private lastId = 0;
  private batch = 0;
  private ms = 0;
  private hasEnded = false;
  private isClosed = false;

  constructor(
    private readonly random: SeededStream,
    private readonly journal: Journal,
    private readonly plan: PlannedCall[],
  ) {
    this.notes = [...journal.notes];
    this.suspendAfterMs = random.pick([0, 60_000, 60_000]);
    this.machine = new ReplayMachine(this.notes, this.suspendAfterMs);
    this.earlierPlaces = [...journal.steps.keys()];
  }

  run(): GeneratedAttempt {
    for (const step of this.journal.steps.values()) this.send(step);
    for (const outcome of this.journal.outcomes.values()) this.send(outcome);
    while (!this.isClosed && this.steps.length < EVENTS_PER_ATTEMPT) {
      this.ms += this.random.pick([0, 0, 1, 7, 900]);
      this.send(this.nextEvent());
    }
    return { notes: this.notes, suspendAfterMs: this.suspendAfterMs, steps: this.steps };
  }

  private nextEvent(): ReplayEvent {
    const moves = Object.values(this.moves());
    let rest = this.random.below(moves.reduce((sum, [weight]) => sum + (weight || 0), 0));
    const [, create] = moves.find(([weight]) => (rest -= weight || 0) < 0)!;
    return create();
  }

  private moves(): Record<Exclude<ReplayEvent['type'], 'step'>, Move> {
    const { random, requests, open, running, failed, plan, earlierPlaces } = this;
    const waits = [...this.durableWaits].filter((id) => open.has(id));
    const isReacting = requests.has('settle');
    const callWeight = plan[0]?.isInBatch || open.size === 0 ? 300 : 30;
    const endWeight = plan.length === 0 && open.size === 0 ? 200 : 3;
    const isUnwinding = isReacting && (failed.length > 0 || this.steps.at(-1)?.event.type === 'cancel');
    return {
      skip: [earlierPlaces.length > 0 && 4, () => ({ type: 'skip', place: random.pick(earlierPlaces) })],
      call: [plan.length > 0 && callWeight, () => this.call(plan.shift()!)],
      hold: [5, () => this.hold()],
      finish: [running.size > 0 && 80, () => this.finish(random.pick([...running]))],
      outcome: [waits.length > 0 && 30, () => this.store(this.calls.get(random.pick(waits))!.place)],
      cancel: [
        open.size > 0 && 12,
        () => ({ type: 'cancel', id: random.pick([...open]), isLoser: random.chance(0.3) }),
      ],
      repeat: [failed.length > 0 && 1, () => ({ type: 'repeat', id: random.pick(failed) })],
      end: [!this.hasEnded && endWeight + (isUnwinding ? 25 : 0), () => this.end()],
      settled: [isReacting && 150, () => this.respond('settle', 'settled')],
      awake: [requests.has('wake') && 150, () => this.respond('wake', 'awake')],
      timer: [requests.has('timer') && !isReacting && 30, () => this.respond('timer', 'timer')],
      displaced: [requests.has('wake') && 30, () => ({ type: 'displaced' })],
      activity: [open.size > 0 && 6, () => ({ type: 'activity', lane: '', batch: ++this.batch })],
      output: [3, () => ({ type: 'output' })],
      leave: [1, () => ({ type: 'leave', delayMs: random.pick([undefined, 500]) })],
      fail: [random.chance(0.3) && 1, () => ({ type: 'fail' })],
      deadline: [this.machine.isEnding && 3, () => ({ type: 'deadline' })],
    };
  }

  private respond(request: 'settle' | 'wake' | 'timer', type: 'settled' | 'awake' | 'timer'): ReplayEvent {
    this.requests.delete(request);
    return { type };
  }

  /** Returns the latest running function or block. */
  private enclosing(): number | undefined {
    return [...this.running].findLast((id) => (this.calls.get(id)?.kind ?? 'once') === 'once');
  }

  private call({ isNested, isInBatch, ...planned }: PlannedCall): CallEvent {
    const { kind, name, task } = planned;
    const place = `${kind} ${name}`;
    const parent = isNested ? this.enclosing() : undefined;
    const outer = parent === undefined ? undefined : this.calls.get(parent);
    const count = [...this.calls.values()].filter((call) => call.place === place).length + 1;
    const event: CallEvent = {
      type: 'call',
      id: ++this.lastId,
      ...planned,
      place,
      parent,
      lane: `${outer ? `${outer.name}.` : ''}${task ? `/${task}` : ''}`,
      batch: isInBatch ? this.batch : ++this.batch,
      isRacing: Boolean(planned.branch),
      isNew: (kind === 'once' || kind === 'child') && !this.earlierPlaces.includes(place),
      ...(kind === 'once' && { errorPlace: `error ${name}\n${count}` }),
      ...(kind === 'once' && this.random.chance(0.02) && { cancelledMs: 50 }),
    };
    this.calls.set(event.id, event);
    this.open.add(event.id);
    return event;
  }

  private hold(): ReplayEvent {
    const id = ++this.lastId;
    const isCommit = this.random.chance(0.4);
    const parent = this.random.chance(0.5) ? this.enclosing() : undefined;
    if (isCommit) this.running.add(id);
    return { type: 'hold', id, parent, isStarted: isCommit, isCommit };
  }

  private finish(id: number): ReplayEvent {
    const { random } = this;
    const call = this.calls.get(id);
    this.running.delete(id);
    if (call && call.kind !== 'once') this.durableWaits.add(id);
    if (call?.kind === 'child') this.addStep(call);
    if (call?.errorPlace === undefined) return { type: 'finish', id };
    if (random.chance(0.3)) {
      const causes = this.failed.filter((inner) => this.calls.get(inner)?.parent === id);
      return { type: 'finish', id, causes, outcome: { place: call.errorPlace, error: 'new' } };
    }
    this.store(call.place);
    this.addStep(call);
    return { type: 'finish', id, outcome: { place: call.place } };
  }

  private end(): ReplayEvent {
    const { random } = this;
    this.hasEnded = true;
    if (this.plan.length === 0 && random.chance(0.5)) return { type: 'end' };
    // A parallel branch can outlast the error of the handler.
    if (random.chance(0.8)) this.plan.length = 0;
    return {
      type: 'end',
      causes: this.failed.filter(() => random.chance(0.5)),
      mayBeTimeout: random.chance(0.6),
      cleanupFrom: random.pick([undefined, 0, this.lastId]),
    };
  }

  private store(place: string, error?: OutcomeEvent['error']): OutcomeEvent {
    const { outcomes } = this.journal;
    const last = Math.max(0, ...[...outcomes.values()].map(({ order = 0 }) => order));
    outcomes.set(place, { type: 'outcome', place, order: outcomes.get(place)?.order ?? last + 1, error });
    return outcomes.get(place)!;
  }

  /** A step of another version is not required. */
  private addStep({ place, task }: CallEvent): void {
    const isRequired = this.random.chance(0.5);
    this.journal.steps.set(place, { type: 'step', place, isRequired, task, calledMs: this.ms });
  }

  private send(event: ReplayEvent): void {
    if (event.type === 'cancel') this.open.delete(event.id);
    const actions = this.machine.step(event, this.ms);
    this.steps.push({ event, ms: this.ms, actions });
    for (const action of actions) this.perform(action);
  }

  private perform(action: ReplayAction): void {
    const errorPlace = ('id' in action && this.calls.get(action.id)?.errorPlace) || '';
    switch (action.type) {
      case 'start':
        return void this.running.add(action.id);
      case 'deliver':
        if (action.place === errorPlace) this.failed.push(action.id);
        return void this.open.delete(action.id);
      case 'note':
        return void this.journal.notes.push(action.note);
      case 'keep':
        // The cancellation of a call is no outcome.
        if (this.failed.includes(action.id) || this.open.has(action.id))
          this.store(errorPlace, action.isTentative ? 'tentative' : 'final');
        return;
      case 'drop':
        return void this.journal.outcomes.delete(errorPlace);
      case 'settle':
      case 'wake':
      case 'timer':
        return void this.requests.add(action.type);
      case 'close':
        this.isClosed = true;
        return;
      default:
    }
  }
}
