// One call of a handler: its parts, its context, and the end that its outcome leads to.
import { ChildRunError, ConfigurationError, RunFailed } from '../../errors.js';
import { jsonBytes } from '../../streams/content.js';
import { textOf } from '../../work.js';
import { endAfter, isPossibleTimeout, isTimeoutError, type Obstacle, replayError } from './attempt-end.js';
import type { EmitOptions, ReceiveOptions, StepRetry, WorkerRunContext } from '../context.js';
import { Driver, type DriverSettings, type OuterAction } from './driver.js';
import { Effects } from './calls/effects.js';
import { OvertakenResults } from '../fallbacks/overtaken-results.js';
import { EarlierSteps } from './calls/earlier-steps.js';
import { Inbox, isImmediate } from './calls/inbox.js';
import { verdictOn } from './causes.js';
import { UnreadErrors } from './unread-errors.js';
import { Journal, placeOf } from './journal.js';
import { type AttemptEnd, isRefusedContent, type Outbox, Reports } from '../protocol/outbox.js';
import { Output } from './output/output.js';
import type { AttemptLog, AttemptParts } from './parts.js';
import { Races } from './calls/races.js';
import type { Closing } from '../replay/messages.js';
import { type ClaimedRun, type JournalPage, type Outcomes, triggerOf } from '../protocol/routes.js';
import { type OutputEvent, type RunMessage, validOutput } from '../run.js';
import type { Slots } from '../slots.js';
import { Spans } from './spans.js';
import { Stay } from './stay.js';
import { causesOf, isErrorOf, isInterruption } from '../stored-errors.js';
import { Waits } from './calls/waits.js';

/** The return value or the error of a handler. */
export type Outcome = { readonly output: unknown } | { readonly error: unknown };

/** The things that the attempts of a worker share. Each namespace has its own outbox. */
export interface WorkerParts extends DriverSettings {
  readonly outbox: Outbox;
  readonly slots: Slots;
  /** Set in a pool. */
  readonly pattern: string | undefined;
  readonly version: string | undefined;
  readonly retry: StepRetry | undefined;
  /** Starts the watch of outcomes. A worker whose handlers never wait needs none. */
  readonly listen: () => void;
  /** Resolves when a stopping worker has no claim left that could take a run back. */
  readonly claimsEnded: () => Promise<unknown> | undefined;
}

/** A loop that catches every error would spin after its interruption. After so many calls, it gets no response. */
const LATE_CALLS = 1_000;
const CAUSES_NAME = 'agentstate.causes';
/** An idle suspect is suspended after this time. It can then kill no worker, and makes room for the next suspect. */
const SUSPECT_STAY_MS = 5_000;

/** The fields of a context that its claim determines. */
type ClaimedFields = Pick<
  WorkerRunContext,
  | 'id'
  | 'firstId'
  | 'key'
  | 'thread'
  | 'input'
  | 'metadata'
  | 'agent'
  | 'parent'
  | 'topic'
  | 'trigger'
  | 'canReceive'
  | 'attempt'
  | 'lease'
  | 'tenancy'
  | 'namespace'
>;

function fieldsOf(claimed: ClaimedRun): ClaimedFields {
  const { run } = claimed;
  return {
    id: run.id,
    firstId: claimed.first_id ?? run.id,
    key: claimed.key,
    thread: run.thread,
    input: run.input,
    metadata: run.metadata,
    agent: run.agent,
    parent: run.parent,
    topic: run.topic ?? null,
    trigger: triggerOf(run),
    canReceive: claimed.can_receive === true,
    attempt: run.attempts,
    lease: claimed.lease,
    tenancy: claimed.tenancy,
    namespace: claimed.namespace,
  };
}

export class Attempt {
  readonly driver: Driver;
  readonly spans: Spans;
  outcome: Outcome = { output: null };
  readonly unread: UnreadErrors;
  private hasFinished = false;
  private readonly parts: AttemptParts;
  private readonly earlier: EarlierSteps;
  private readonly effects: Effects;
  private readonly waits: Waits;
  private readonly inbox: Inbox;
  private readonly stay: Stay;
  /** The outcomes that have arrived before the journal was complete. */
  private readonly earlyOutcomes: Outcomes[] = [];
  private readonly races: Races;
  private lateCalls = 0;
  /** The errors of values that are too large or not JSON. */
  private readonly refusals = new Set<unknown>();

  constructor(
    claimed: ClaimedRun,
    private readonly worker: WorkerParts,
    log: AttemptLog,
  ) {
    const stayMs = Math.min(worker.suspendAfterMs, claimed.suspect ? SUSPECT_STAY_MS : Infinity);
    const suspendAfterMs = claimed.listener === undefined ? 0 : stayMs;
    const driver = new Driver(claimed, { ...worker, suspendAfterMs }, (action) => this.perform(action));
    const reports = new Reports(worker.outbox, claimed, (reason) => driver.interrupt(reason));
    const overtaken = new OvertakenResults();
    const journal = new Journal(
      claimed,
      reports,
      (place) => overtaken.reach(place),
      () => worker.slots.acquit(claimed),
    );
    this.driver = driver;
    this.spans = new Spans(claimed, journal);
    this.parts = {
      claimed,
      driver,
      journal,
      output: new Output(reports),
      reports,
      spans: this.spans,
      ...log,
    };
    this.unread = new UnreadErrors(this.parts);
    this.earlier = new EarlierSteps(this.parts, worker.version);
    this.effects = new Effects(this.parts, {
      overtaken,
      earlier: this.earlier,
      retry: worker.retry,
      beforeEffect: () => this.stay.publishQuestions(),
      sleep: (name, seconds) => this.sleep(name, seconds),
      onFailure: (place, error) => this.unread.add(place, error),
    });
    this.races = new Races(driver, this.unread.report);
    this.waits = new Waits(this.parts, this.earlier);
    this.inbox = new Inbox(this.parts, this.waits, () => this.hasFinished && 'output' in this.outcome);
    this.stay = new Stay(this.parts, this.waits, worker.slots);
  }

  /** Reads the events and results of earlier attempts. The claim usually has them all. */
  async load(): Promise<void> {
    const { claimed, driver, journal, output } = this.parts;
    const { routes } = this.worker.outbox;
    for (let page: JournalPage = claimed; ; page = await routes.journal(claimed.run.id, page.next)) {
      output.log.load(page.events);
      for (const result of page.results) journal.load(result);
      if (page.next === null || driver.reason) break;
    }
    output.begin(claimed, journal.notes);
    driver.begin(journal.orderNotes);
    this.earlier.begin();
    this.effects.begin();
    this.waits.begin();
    for (const outcomes of this.earlyOutcomes.splice(0)) this.receive(outcomes);
  }

  receive(outcomes: Outcomes): void {
    if (this.driver.hasBegun) this.waits.receive(outcomes);
    else this.earlyOutcomes.push(outcomes);
  }

  /** Its methods work without `this`, so that a handler can destructure it. */
  context(): WorkerRunContext {
    const { claimed, driver, reports, output, journal } = this.parts;
    const { effects, waits, races } = this;
    return {
      ...fieldsOf(claimed),
      get signal(): AbortSignal {
        return driver.signal;
      },
      pattern: this.worker.pattern,
      answers: waits.answers,
      get isStopped(): boolean {
        return driver.reason === 'stopped';
      },
      get isEnding(): boolean {
        return driver.isEnding;
      },
      get isReplaying(): boolean {
        output.missing.dismiss();
        return journal.isReplaying;
      },
      get unreachedSteps(): readonly string[] {
        return journal.unreachedEffects;
      },
      get output(): readonly OutputEvent[] {
        return validOutput(output.log.all);
      },
      emit: (data, options) =>
        this.watched(
          this.whileOpen(() => this.emit(data ?? null, options)),
          true,
        ),
      flush: () => this.watched(this.committed(reports.flush()), true),
      once: (name, call, options) =>
        races.admitBranch((inBranch) =>
          this.unread.watch(
            placeOf('once', name),
            this.whileOpen(() => effects.once(name, call, inBranch, options)),
          ),
        ) as Promise<never>,
      ask: (name, data, options) =>
        this.wait(placeOf('question', name), (id) =>
          waits.ask(id, name, data ?? null, options),
        ) as Promise<never>,
      now: () => reports.clock.now(),
      answerOf: (name) => waits.answerOf(name),
      sleep: (name, seconds) => this.sleep(name, seconds),
      call: (name, input, options) =>
        this.wait(placeOf('child', name), (id) =>
          waits.call(id, name, input ?? null, options),
        ) as Promise<never>,
      receive: (name, options) => this.receiveMessages(name, options) as Promise<never>,
      hasQueuedRuns: () => this.worker.outbox.routes.hasQueuedRuns(claimed.run),
      spawn: (branch) => this.spawn(branch),
      race: (branches) =>
        races.admitBranch((inBranch) =>
          this.unread.watchAround(this.watched(this.whileOpen(() => inBranch(() => races.race(branches))))),
        ) as Promise<never>,
      hold: (work) => {
        driver.noteActivity();
        return races.admitBranch((inBranch) =>
          this.unread.watchAround(this.watched(this.whileOpen(() => driver.hold(() => inBranch(work))))),
        );
      },
      adapt: (adapter) => void (driver.adapter = adapter),
      progressed: () => (driver.isClosed ? undefined : journal.progress()),
      resume: (kept, stepOf) => {
        driver.isResumed = true;
        return this.watched(
          this.whileOpen(() => this.committed(output.resume(kept, stepOf))),
          true,
        );
      },
    };
  }

  /** The handler has returned or thrown. The error of a branch of `spawn` stands for that of the handler. */
  finish(outcome: Outcome, { isOfBranch = false } = {}): void {
    const { driver } = this;
    // The abort of an interrupted attempt causes errors of its own.
    const isLate = !driver.reason && (this.hasFinished || (isOfBranch && driver.isClosed));
    if (isLate && 'error' in outcome) return this.unread.report(outcome.error);
    if (driver.isClosed || this.hasFinished) return;
    // An adapter leaves between two steps when its worker stops, and a branch can be inside one that has lost a race.
    if ('error' in outcome && (driver.isEnding || isOfBranch) && isInterruption(outcome.error)) return;
    this.outcome = outcome;
    this.hasFinished = true;
    if ('output' in outcome) return driver.send({ type: 'end' });
    const { error } = outcome;
    const isTimeout = isTimeoutError(error);
    const isAllowed = !isOfBranch && (isTimeout || this.worker.version === undefined);
    const mayBeTimeout = isAllowed && isPossibleTimeout(error, endAfter(error, this.refusalBehind(error)));
    // No timer fires in reaction to an outcome, so such a timeout was thrown before that call.
    const cleanupFrom = driver.reactsToOutcome && isTimeout ? 0 : undefined;
    driver.send({ type: 'end', causes: this.effects.errors.idsBehind(error), mayBeTimeout, cleanupFrom });
  }

  /** Returns the end of a closed attempt, or its error. */
  endOf(closing: Closing): AttemptEnd | { readonly type: 'error'; readonly error: unknown } {
    const { claimed, driver, output, warn } = this.parts;
    const { outcome } = this;
    switch (closing.as) {
      case 'failure':
        return { type: 'error', error: driver.fatal };
      case 'divergence':
      case 'stuck':
        return { type: 'error', error: replayError(closing) };
      case 'handover':
        if (closing.delayMs === undefined || claimed.listener === undefined) return { type: 'hand_over' };
        return { type: 'hand_over', delay_seconds: closing.delayMs / 1_000 };
      case 'suspension':
        if (closing.lost !== undefined)
          warn(
            `it is suspended for ${closing.lost}, which may have lost a race; close such waits with race, and keep slow work within once or hold`,
          );
        this.warnOfUnreachedEffects();
        return this.stay.suspension(closing.eachAnswer);
      case 'result':
        if ('error' in outcome) return { type: 'error', ...outcome };
        this.warnOfUnreachedEffects();
        output.restart();
        output.stopHolding();
        return { type: 'done', ...outcome, ...this.inbox.unread };
    }
  }

  /** Returns the report for the error of a closed attempt. `isRefused`: the error is that of the handler's result. */
  failure(error: unknown, isRefused: boolean): AttemptEnd {
    const { claimed, journal } = this.parts;
    if (isRefused) return endAfter(error, { type: 'unstorable' });
    const { obstacle, causes: calls } = verdictOn(
      error,
      this.effects.errors.callsBehind(error),
      this.waits.errors,
    );
    const { id: run, attempts: attempt } = claimed.run;
    if (calls.length > 0) journal.setRecord(CAUSES_NAME, 'causes', { causes: { run, attempt, calls } });
    return endAfter(error, this.refusalBehind(error) ?? obstacle);
  }

  async report(end: AttemptEnd): Promise<void> {
    const { journal, reports } = this.parts;
    this.spans.leaveWaits(end.type === 'done' || end.type === 'fail' || this.driver.reason === 'stopped');
    // Without its notes, the next attempt or a successor could take another path.
    if (end.type !== 'done')
      await journal.save().catch((error: unknown) => {
        // A full namespace refuses the notes, and its run must still fail.
        if (end.type !== 'fail' || !isRefusedContent(error)) throw error;
      });
    if (end.type === 'hand_over') await this.worker.claimsEnded();
    await reports.end(end);
  }

  private perform(action: OuterAction): void {
    switch (action.type) {
      case 'note':
        if (action.note.type === 'revoke') this.spans.revoke(action.note.call);
        return this.parts.journal.addNote(action.note);
      case 'keep':
        return this.effects.errors.keep(action.id, action.isTentative);
      case 'drop':
        return this.effects.errors.drop(action.id);
      case 'abort':
        return this.waits.close(action.id);
      case 'publish':
      case 'rest':
      case 'wake':
        this.stay[action.type]().catch((error: unknown) => {
          this.refusals.add(error);
          this.driver.fail(error as Error);
        });
    }
  }

  private refusalBehind(error: unknown): Obstacle | undefined {
    return causesOf(error).some((cause) => this.refusals.has(cause)) ? { type: 'unstorable' } : undefined;
  }

  private spawn(work: () => unknown): void {
    const { driver } = this;
    if (typeof work !== 'function')
      throw new ConfigurationError('spawn needs a function; pass it without calling it');
    if (driver.isClosed) return;
    const effect = driver.scopes.effects.at(-1);
    if (effect) {
      const problem = `spawn is called within the function of step ${JSON.stringify(effect.name)}, which a replay skips`;
      throw driver.fail(new RunFailed(`${problem}; call it outside that function`));
    }
    const branch = { waits: new Set<number>(), hasLost: false };
    driver.scopes
      .within({ branch }, work)
      .catch((error: unknown) => this.finish({ error }, { isOfBranch: true }));
  }

  private sleep(name: string, seconds: number): Promise<void> {
    return this.wait(placeOf('sleep', name), (id) => this.waits.sleep(id, name, seconds));
  }

  private receiveMessages(name: string, options: ReceiveOptions | undefined): Promise<RunMessage[]> {
    const work = (id: number): Promise<RunMessage[]> => this.inbox.receive(id, name, options);
    const place = placeOf('messages', name);
    return this.wait(place, work, { isBrief: isImmediate(options?.timeoutSeconds) });
  }

  private async emit(data: unknown, { step, wait = true }: EmitOptions = {}): Promise<void> {
    const { driver, journal, output, reports } = this.parts;
    const { effects } = driver.scopes;
    reports.throwIfIncomplete();
    if (typeof data === 'function' || typeof data === 'symbol') jsonBytes(data);
    driver.send({ type: 'output' });
    driver.noteActivity();
    if (output.isRepeated(data, effects)) return;
    const isParallel = effects.length === 0 && driver.hasOpenCalls && !driver.isResumed;
    const note = isParallel && output.beginParallel();
    if (note) journal.addNote(note);
    const stored = output.emit({ data, step }, effects, wait);
    if (stored && (wait || !reports.hasRoom)) await this.committed(stored);
  }

  /** A branch that waits for a commit keeps its handler from becoming idle. */
  private async committed(commit: Promise<void>): Promise<void> {
    const { driver } = this;
    if (this.stay.isResting || driver.isEnding) return commit;
    const id = driver.nextId();
    driver.send({ type: 'hold', id, isStarted: true, isCommit: true });
    await commit.finally(() => driver.send({ type: 'finish', id }));
  }

  /** A call that `isBrief` waits only for a response, so neither the worker nor a framework prepares for a wait. */
  private wait<Result>(
    place: string,
    work: (id: number) => Promise<Result>,
    { isBrief = false } = {},
  ): Promise<Result> {
    const { claimed, driver } = this.parts;
    const id = driver.nextId();
    if (claimed.listener !== undefined && !isBrief) this.worker.listen();
    const onEnd = isBrief ? undefined : driver.adapter.onWait?.();
    const waiting = this.whileOpen(() => work(id));
    if (onEnd) waiting.then(() => onEnd(), onEnd).catch((error: unknown) => driver.fail(error as Error));
    waiting.catch((error: unknown) => this.noteRefusal(error));
    return this.races.admit(this.unread.watch(place, waiting), [id], () =>
      this.wait(place, work, { isBrief }),
    );
  }

  private async whileOpen<Result>(work: () => Promise<Result>): Promise<Result> {
    if (this.driver.reason && ++this.lateCalls > LATE_CALLS) return new Promise(() => undefined);
    this.driver.throwIfInterrupted();
    this.effects.pacing.addCall(this.driver.reactsToOutcome);
    return this.driver.isClosed ? this.driver.untilInterrupted() : work();
  }

  /** An error must not end the process if it ends the attempt anyway, or if the handler awaits another call first. */
  private watched<Result>(call: Promise<Result>, storesValue = false): Promise<Result> {
    const { driver, reports } = this.parts;
    const result: Promise<Result> = call.catch((error: unknown) => {
      if (driver.isEnding || driver.hasOpenCalls || reports.hasGap) result.catch(() => undefined);
      if (storesValue) this.noteRefusal(error);
      throw error;
    });
    return result;
  }

  private noteRefusal(error: unknown): void {
    const isNoJson = (): boolean => !isErrorOf(error, ChildRunError) && textOf(error).includes('JSON');
    if (isRefusedContent(error) || isNoJson()) this.refusals.add(error);
  }

  /** The steps behind a framework's checkpoint count as reached. */
  private warnOfUnreachedEffects(): void {
    const { driver, journal, warn } = this.parts;
    const names = driver.isResumed ? [] : journal.unreachedEffects;
    if (names.length > 0)
      warn(
        `the handler has not reached ${names.length} of its stored steps, such as ${JSON.stringify(names[0])}; a renamed step runs again with another key`,
      );
  }
}
