// Connects the replay machine to the promises of a handler: its calls become events, and the actions settle them.
import { RunInterrupted } from '../../errors.js';
import type { RunAdapter } from '../context.js';
import { ignoreIfUnhandled } from '../fallbacks/unhandled-rejections.js';
import { ReplayMachine } from '../replay/machine.js';
import {
  type CallEvent,
  type Closing,
  type Note,
  type ReplayAction,
  type ReplayEvent,
  ROOT_LANE,
} from '../replay/messages.js';
import type { ClaimedRun } from '../protocol/routes.js';
import { MAX_TIMER_MS } from '../run.js';
import { type Branch, Scopes } from './scopes.js';

const REASONS = {
  waits: 'waits for an answer, a time, a child or a message',
  stopped: 'was stopped',
  shutdown: 'continues on another worker',
  lost: 'has lost its lease',
  ended: 'has ended this attempt',
};
export type Reason = keyof typeof REASONS;

/** The actions that concern other parts of the attempt. */
export type OuterAction = Extract<
  ReplayAction,
  { readonly type: 'note' | 'keep' | 'drop' | 'abort' | 'publish' | 'rest' | 'wake' }
>;

export interface DriverSettings {
  readonly suspendAfterMs: number;
  /** A program that has not chosen how long its handlers stay may be one of 0.3; see the event `displaced`. */
  readonly replaysDisplaced: boolean;
  readonly drainMs: number;
}

interface Pending {
  readonly start: () => void;
  readonly deliver: (place: string) => void;
  readonly reject: (error: Error) => void;
}

const { setImmediate = (call: () => void): unknown => setTimeout(call) } = globalThis as {
  readonly setImmediate?: (call: () => void) => unknown;
};

export class Driver {
  readonly scopes = new Scopes();
  /** Resolves when the attempt must report its end; without a value, if it was interrupted first. */
  readonly closed: Promise<Closing | undefined>;
  isClosed = false;
  /** Set once the signal is aborted. */
  reason: Reason | undefined;
  /** An error that fails the run, even if the handler catches it. */
  fatal: Error | undefined;
  adapter: RunAdapter = {};
  /** A framework continues from a stored step. */
  isResumed = false;
  /** The number of the last call, block or take. */
  lastId = 0;
  private machine: ReplayMachine | undefined;
  private startMs = 0;
  private batch = 0;
  private isBatchOpen = false;
  private readonly pending = new Map<number, Pending>();
  private readonly controller = new AbortController();
  /** The take under way: the number of its call, and a promise for the end of the handler's reaction to it. */
  private taking: { readonly callId: number; readonly over: Promise<void> } | undefined;
  private isSignalUsed = false;
  private timer: ReturnType<typeof setTimeout> | undefined;
  private drainTimer: ReturnType<typeof setTimeout> | undefined;
  private onClose: (closing: Closing | undefined) => void = () => undefined;

  constructor(
    private readonly claimed: ClaimedRun,
    private readonly settings: DriverSettings,
    private readonly onAction: (action: OuterAction) => void,
  ) {
    this.closed = new Promise((resolve) => (this.onClose = resolve));
  }

  get signal(): AbortSignal {
    this.isSignalUsed = true;
    return this.controller.signal;
  }

  get hasBegun(): boolean {
    return this.machine !== undefined;
  }

  get isEnding(): boolean {
    return this.isClosed || this.machine?.isEnding === true;
  }

  get reactsToOutcome(): boolean {
    return this.machine?.reactsToOutcome === true;
  }

  get hasOpenCalls(): boolean {
    return this.pending.size > 0;
  }

  get elapsedMs(): number {
    return Math.round(performance.now() - this.startMs);
  }

  /** The lane of the caller, and the task of a framework to which it belongs. */
  get position(): Pick<CallEvent, 'lane' | 'rule'> & { readonly task: string | undefined } {
    const task = this.adapter.taskOf?.();
    const path = this.scopes.effects.at(-1)?.path ?? ROOT_LANE;
    if (task) return { lane: `${path}/${task.id}`, rule: task.isTool ? 'tool' : undefined, task: task.id };
    return { lane: path, rule: this.isResumed && path === ROOT_LANE ? 'resumed' : undefined, task };
  }

  begin(notes: readonly Note[]): void {
    this.machine = new ReplayMachine(notes, this.settings.suspendAfterMs);
    this.startMs = performance.now();
  }

  owesCalls(path: string): boolean {
    return this.machine?.owesCalls(path) === true;
  }

  nextId(): number {
    return ++this.lastId;
  }

  send(event: ReplayEvent): void {
    const { machine } = this;
    if (!machine || this.isClosed) return;
    const actions = machine.step(event, this.elapsedMs);
    if (machine.isEnding)
      this.drainTimer ??= timerFor(this.settings.drainMs, () => this.send({ type: 'deadline' }));
    for (const action of actions) this.perform(action);
  }

  /** Returns the place of a call's outcome. If it has none yet, `start` runs in the caller's asynchronous context. */
  async call(
    call: Omit<CallEvent, 'type' | 'parent' | 'batch' | 'branch' | 'isRacing'>,
    start: () => Promise<void>,
  ): Promise<string> {
    let working: Promise<void> | undefined;
    this.throwIfInterrupted();
    this.joinBranches(call);
    try {
      return await new Promise<string>((deliver, reject) => {
        const started = new Promise<void>((go) => this.pending.set(call.id, { start: go, deliver, reject }));
        started.then(() => (working = start())).catch(reject);
        const branch = this.adapter.taskOf?.()?.branch;
        const { parent, current } = this.scopes;
        const isRacing = current.some((scope) => scope.branch);
        this.send({ type: 'call', parent, batch: this.currentBatch(), branch, isRacing, ...call });
      });
    } catch (error) {
      // A function is unwound before its caller, whose resources it may use.
      if (call.kind === 'once') await working;
      throw error;
    }
  }

  async hold<Result>(work: () => Result | Promise<Result>): Promise<Result> {
    const id = this.nextId();
    const started = this.untilStart(id);
    this.send({ type: 'hold', id, parent: this.scopes.parent });
    if (this.pending.has(id)) await started;
    try {
      return await this.scopes.within({ id }, work);
    } finally {
      this.send({ type: 'finish', id });
    }
  }

  /** Sends the request with which a call of `receive` takes its messages. Call it in reaction to that call's outcome. */
  async take<Result>(callId: number, request: () => Promise<Result>): Promise<Result> {
    const id = this.nextId();
    this.joinBranches({ id: callId, kind: 'sleep' });
    const started = this.untilStart(id);
    this.send({ type: 'take', id, parent: this.scopes.parent });
    if (this.pending.has(id)) await started;
    let end = (): void => undefined;
    this.taking = { callId, over: new Promise((resolve) => (end = resolve)) };
    try {
      return await request();
    } finally {
      this.taking = undefined;
      // Before the machine settles, so that a race is decided before the next outcome.
      setImmediate(end);
      this.send({ type: 'finish', id });
    }
  }

  /** If one of these branches is taking messages, returns a promise that resolves when it has reacted to them. */
  takeWithin(branches: Iterable<Branch>): Promise<void> | undefined {
    const { taking } = this;
    return taking && [...branches].some(({ waits }) => waits.has(taking.callId)) ? taking.over : undefined;
  }

  noteDisplacement(): void {
    if (this.settings.replaysDisplaced) this.send({ type: 'displaced' });
  }

  noteActivity(): void {
    if (this.hasOpenCalls && !this.isResumed)
      this.send({ type: 'activity', lane: this.position.lane, batch: this.currentBatch() });
  }

  /** Closes the waits of a branch that has lost a race, and refuses its later calls. */
  closeBranch(branch: Branch): void {
    branch.hasLost = true;
    for (const id of branch.waits) {
      this.send({ type: 'cancel', id, isLoser: true });
      this.pending.get(id)?.reject(lostRace());
      this.pending.delete(id);
    }
  }

  fail(error: Error): Error {
    this.fatal ??= error;
    this.send({ type: 'fail' });
    return this.fatal;
  }

  /** Unwinds the handler. Except for a stop, the server has fenced the attempt by then. */
  interrupt(reason: Reason): void {
    if (this.reason) return;
    this.reason = reason;
    this.close(undefined);
    const error = new RunInterrupted(`run ${JSON.stringify(this.claimed.run.id)} ${REASONS[reason]}`);
    if (this.hasOpenCalls || this.isSignalUsed) ignoreIfUnhandled(error);
    for (const { reject } of this.pending.values()) reject(error);
    this.pending.clear();
    this.controller.abort(error);
  }

  /** For a call between the close of the attempt and its interruption. */
  untilInterrupted(): Promise<never> {
    return new Promise((_, reject) => {
      this.throwIfInterrupted();
      this.pending.set(this.nextId(), { start: () => undefined, deliver: () => undefined, reject });
    });
  }

  throwIfInterrupted(): void {
    const { lease } = this.claimed;
    if (!this.isClosed && (!lease.isHeld || lease.isOverdue)) this.interrupt('lost');
    if (this.reason) throw ignoreIfUnhandled(this.signal.reason as Error);
  }

  private untilStart(id: number): Promise<void> {
    this.throwIfInterrupted();
    return new Promise((resolve, reject) => {
      const start = (): void => {
        this.pending.delete(id);
        resolve();
      };
      this.pending.set(id, { start, deliver: start, reject });
    });
  }

  /** No timer fires before the next microtask. */
  private currentBatch(): number {
    if (this.isBatchOpen) return this.batch;
    this.isBatchOpen = true;
    queueMicrotask(() => (this.isBatchOpen = false));
    return ++this.batch;
  }

  /** A function of `once` finishes with its nested effects, even if its branch has lost. */
  private joinBranches({ id, kind }: Pick<CallEvent, 'id' | 'kind'>): void {
    for (const { effect, branch } of [...this.scopes.current].reverse()) {
      if (effect && kind === 'once') return;
      if (branch?.hasLost) throw lostRace();
      if (kind !== 'once') branch?.waits.add(id);
    }
  }

  private perform(action: ReplayAction): void {
    switch (action.type) {
      case 'start':
        return this.pending.get(action.id)?.start();
      case 'deliver':
        this.pending.get(action.id)?.deliver(action.place);
        this.pending.delete(action.id);
        return;
      case 'settle':
        // All reactions of promises run before this callback.
        setImmediate(() => this.send({ type: 'settled' }));
        return;
      case 'timer':
        clearTimeout(this.timer);
        this.timer = timerFor(action.ms, () => this.send({ type: 'timer' }));
        return;
      case 'close':
        return this.close(action);
      case 'note':
      case 'keep':
      case 'drop':
      case 'abort':
      case 'publish':
      case 'rest':
      case 'wake':
        return this.onAction(action);
    }
  }

  private close(closing: Closing | undefined): void {
    this.isClosed = true;
    clearTimeout(this.timer);
    clearTimeout(this.drainTimer);
    this.onClose(closing);
  }
}

const lostRace = (): Error =>
  ignoreIfUnhandled(
    new RunInterrupted(
      'this branch has lost a race, which has closed its waits; to wait again, repeat the call',
    ),
  );

const timerFor = (ms: number, call: () => void): ReturnType<typeof setTimeout> =>
  setTimeout(call, Math.min(ms, MAX_TIMER_MS));
