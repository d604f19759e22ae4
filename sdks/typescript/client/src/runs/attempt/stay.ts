// Reports the open waits of a handler to the server, and exchanges its slot while it is idle.
import { wait } from '../../transport/waiting.js';
import type { AttemptEnd } from '../protocol/outbox.js';
import type { AttemptParts } from './parts.js';
import { MAX_TIMER_MS } from '../run.js';
import type { Slots } from '../slots.js';
import type { Waits } from './calls/waits.js';

/** The first delay of the replay of a handler that had to make room. The server raises it with each repetition. */
const EVICTION_DELAY_MS = 5_000;
/** The time between two requests of a handler to continue, while its namespace is at `max_running`. */
const HELD_BACK_DELAY_MS = 250;
/** After an early wake, a handler waits this long for the outcome of its sleep before it counts as idle again. */
const OUTCOME_DELAY_MS = 100;

export class Stay {
  isResting = false;
  private publishing: Promise<void> | undefined;
  /** The last wait before which the output is marked as valid. */
  private markedPlace: string | undefined;
  private lastRest: Promise<void> | undefined;
  private sleepTimer: ReturnType<typeof setTimeout> | undefined;
  /** The report of {@link wakeEarly}. */
  private earlyWake: Promise<void> | undefined;

  constructor(
    private readonly parts: AttemptParts,
    private readonly waits: Waits,
    private readonly slots: Slots,
  ) {
    void parts.driver.closed.then(() => clearTimeout(this.sleepTimer));
  }

  publish(): Promise<void> {
    return (this.publishing = this.report(false));
  }

  /** Resolves when the questions so far can be answered, because the next effect may request an answer. */
  publishQuestions(): Promise<void> | undefined {
    const { waits } = this;
    const hasNew = waits.namesOf('question').some((id) => !waits.questions.isAnnounced(id));
    return hasNew && !this.parts.driver.isClosed ? this.publish() : this.publishing;
  }

  async rest(): Promise<void> {
    this.isResting = true;
    this.earlyWake = undefined;
    clearTimeout(this.sleepTimer);
    const report = (this.lastRest = this.report(true));
    await report;
    if (!this.isResting) return;
    // The slot is free only now, so that no more runs are `running` than there are slots.
    this.releaseSlot();
    const { remainingMs } = this.waits.sleepEnds;
    if (report === this.lastRest && remainingMs <= MAX_TIMER_MS && !this.parts.driver.isClosed)
      this.sleepTimer = setTimeout(() => this.wakeEarly(), Math.max(0, remainingMs));
  }

  /** Delivers no outcome and starts no effect before the server counts the run as running. The replay machine limits the wait. */
  async wake(): Promise<void> {
    const { claimed, driver, reports } = this.parts;
    // A function, because the compiler assumes that the property doesn't change.
    const isClosed = (): boolean => driver.isClosed;
    this.isResting = false;
    clearTimeout(this.sleepTimer);
    while (!isClosed()) {
      await this.slots.take(claimed);
      if (this.slots.isDisplaced(claimed)) driver.noteDisplacement();
      if (isClosed()) return;
      await (this.earlyWake ?? this.report(false));
      this.earlyWake = undefined;
      if (!reports.isHeldBack) return driver.send({ type: 'awake' });
      this.releaseSlot();
      await wait(HELD_BACK_DELAY_MS);
    }
  }

  /** Returns the end of a suspended attempt. It closes the questions that the handler has not asked again. */
  suspension(eachAnswer: boolean): AttemptEnd {
    const { claimed, output } = this.parts;
    const { waits } = this;
    output.restart();
    output.stopHolding();
    return {
      type: 'wait',
      offset: output.log.count,
      place: waits.lastPlace,
      questions: waits.questions.announce(waits.namesOf('question')),
      sleeps: waits.namesOf('sleep'),
      children: waits.namesOf('child'),
      ...(eachAnswer && claimed.listener !== undefined && { each_answer: true }),
    };
  }

  /**
   * Reports the wake at the end of a sleep, instead of after its outcome. The server then stores both in one commit, or in
   * two that overlap. The handler still continues only after the outcome.
   */
  private wakeEarly(): void {
    const { claimed, driver, reports } = this.parts;
    const { waits } = this;
    waits.sleepEnds.forgetFirst();
    // The handler may close a question before it wakes, and this report would leave that open.
    if (waits.namesOf('question').length > 0 || !this.slots.takeSpare(claimed)) return;
    const report = (this.earlyWake = this.report(false));
    const onResponse = (isRunning: boolean): void => {
      if (this.earlyWake !== report || !this.isResting || driver.isClosed) return;
      if (isRunning) {
        this.sleepTimer = setTimeout(() => this.restAgain(), OUTCOME_DELAY_MS);
      } else {
        this.earlyWake = undefined;
        this.releaseSlot();
      }
    };
    // After a failure, the next report gets the error.
    report.then(
      () => onResponse(!reports.isHeldBack),
      () => onResponse(false),
    );
  }

  /** The watch is slow, or the server's clock is behind. The wait must not count as work, or keep the slot. */
  private restAgain(): void {
    this.markedPlace = undefined;
    this.rest().catch((error: unknown) => this.parts.driver.fail(error as Error));
  }

  private releaseSlot(): void {
    const { claimed, driver } = this.parts;
    if (!driver.isClosed)
      this.slots.rest(claimed, () => driver.send({ type: 'leave', delayMs: EVICTION_DELAY_MS }));
  }

  private async report(idle: boolean): Promise<void> {
    const { claimed, journal, output, reports } = this.parts;
    const { questions, lastPlace: place } = this.waits;
    if (claimed.listener === undefined) return;
    output.restart();
    const marksOutput = idle && place !== this.markedPlace && !output.isHolding;
    const mark = marksOutput && { offset: output.log.count, place };
    if (marksOutput) this.markedPlace = place;
    const open = questions.announce([...questions.unreached, ...this.waits.namesOf('question')]);
    await Promise.all([journal.save(), reports.stay({ idle, questions: open, ...mark })]);
  }
}
