// The OpenTelemetry spans of an attempt, its effects and its waits; see docs/operations/opentelemetry.md.
//
// A wait can outlast its attempt and its worker. So its span is created at its end, and the run stores its start until then.
// A replay neither starts a finished wait nor finds it in that record, so it repeats no span.
import { activeContext, type Span, type Tracer, tracerOf, withTraceparent } from '../../sharing/trace.js';
import type { AttemptEnd } from '../protocol/outbox.js';
import type { ClaimedRun } from '../protocol/routes.js';
import { classNameOf, isInterruption, summaryOf, traceOf } from '../stored-errors.js';
import { textOf } from '../../work.js';
import { type Journal, placeOf } from './journal.js';

export type WaitType = 'question' | 'sleep' | 'child' | 'receive';
type WaitOutcome = 'done' | 'failed' | 'cancelled';

interface ReachedWait {
  readonly type: WaitType;
  readonly name: string;
  /** The context of its caller. */
  readonly parent: unknown;
}

const RECORD_NAME = 'agentstate.spans';
/** So many waits with the longest names fit into a request. */
const RECORDED_WAITS = 128;
/** `SpanStatusCode.ERROR`. */
const ERROR = 2;
const OUTCOME = 'agentstate.outcome';

export class Spans {
  /** Set while the attempt's span is sampled. */
  private tracer: Tracer | undefined;
  private attempt: Span | undefined;
  private start: { readonly context: unknown; readonly ms: number } | undefined;
  private readonly reached = new Map<string, ReachedWait>();
  /** By the places of the waits that have no span yet: their starts, in milliseconds since 1970. */
  private readonly starts = new Map<string, number>();
  /** The times of the cancellations that an error of the handler can still revoke. */
  private readonly cancelled = new Map<string, number>();
  private recorded: Readonly<Record<string, number>> = {};

  constructor(
    private readonly claimed: ClaimedRun,
    private readonly journal: Journal,
  ) {}

  /** Calls the handler within the span of the attempt, which continues the trace of the sender. */
  begin<Result>(handle: () => Result): Result {
    const { run, namespace, trace } = this.claimed;
    const tracer = tracerOf('agentstate');
    this.recorded = this.journal.results.get(placeOf('error', RECORD_NAME, 'spans'))?.replay?.spans ?? {};
    for (const [place, startMs] of Object.entries(this.recorded)) this.starts.set(place, startMs);
    if (!tracer) return withTraceparent(trace, handle);
    const attributes = {
      'agentstate.run.id': run.id,
      'agentstate.namespace': namespace,
      'agentstate.agent': run.agent ?? undefined,
      'agentstate.attempt': run.attempts,
    };
    return withTraceparent(trace, () =>
      tracer.startActiveSpan(
        run.agent === null ? 'attempt' : `attempt ${run.agent}`,
        { attributes, root: trace === null },
        (span) => {
          this.attempt = span;
          if (span.isRecording()) this.tracer = tracer;
          this.start = { context: activeContext(), ms: Date.now() };
          return handle();
        },
      ),
    );
  }

  fail(error: unknown): void {
    if (this.attempt) recordError(this.attempt, error);
  }

  /** The server has failed the run during this attempt, for example after its timeout. */
  failRun(message: string): void {
    if (!this.attempt?.isRecording()) return;
    this.attempt.setAttribute('error.type', 'RunFailed');
    this.attempt.setStatus({ code: ERROR, message });
  }

  /** Call it before the last report of the attempt. */
  leaveWaits(isRunOver: boolean): void {
    this.endCancelledWaits();
    this.endUnreachedQuestions();
    if (isRunOver) for (const place of this.reached.keys()) this.endWait(place, 'cancelled');
    else this.record();
  }

  end(outcome: AttemptEnd['type'] | 'stopped' | 'lost'): void {
    this.attempt?.setAttribute(OUTCOME, outcome);
    this.attempt?.end();
  }

  /** Calls a function of `once` within a span. */
  effect<Result>(name: string, work: () => Promise<Result>, caughtError?: () => unknown): Promise<Result> {
    if (!this.tracer) return work();
    return this.tracer.startActiveSpan(`effect ${name}`, { attributes: this.attributesOf(name) }, (span) => {
      const end = (outcome: WaitOutcome): void => {
        span.setAttribute(OUTCOME, outcome);
        span.end();
      };
      const fail = (error: unknown): void => {
        if (isInterruption(error)) return end('cancelled');
        recordError(span, error);
        end('failed');
      };
      const result = work();
      result
        .then(() => caughtError?.())
        .then((caught) => (caught === undefined ? end('done') : fail(caught)), fail);
      return result;
    });
  }

  /** The handler has called a wait, which may already have its outcome. */
  reachWait(place: string, type: WaitType, name: string): void {
    if (this.tracer) this.reached.set(place, { type, name, parent: activeContext() });
  }

  /** A wait has no outcome yet. */
  startWait(place: string): void {
    if (!this.tracer) return;
    this.cancelled.delete(place);
    this.endCancelledWaits();
    if (!this.starts.has(place)) this.starts.set(place, Date.now());
  }

  cancelWait(place: string): void {
    if (this.starts.has(place)) this.cancelled.set(place, Date.now());
  }

  /** A replay makes this call again, so its wait continues. */
  revoke(call: string): void {
    for (const place of this.cancelled.keys()) {
      const wait = this.reached.get(place);
      const ownCall = wait && placeOf(wait.type === 'receive' ? 'sleep' : wait.type, wait.name);
      if (ownCall === call.split('\n')[0]) this.cancelled.delete(place);
    }
  }

  endWait(place: string, outcome: WaitOutcome, endMs = Date.now()): void {
    const wait = this.reached.get(place);
    const startTime = this.starts.get(place);
    if (startTime === undefined) return;
    this.starts.delete(place);
    if (place in this.recorded) this.record();
    if (!this.tracer || !wait) return;
    const attributes = { [OUTCOME]: outcome, ...this.attributesOf(wait.name) };
    const span = this.tracer.startSpan(`${wait.type} ${wait.name}`, { attributes, startTime }, wait.parent);
    if (outcome === 'failed')
      span.setStatus({ code: ERROR, message: `the ${wait.type} has failed or timed out` });
    span.end(endMs);
  }

  private endCancelledWaits(): void {
    for (const [place, endMs] of this.cancelled) this.endWait(place, 'cancelled', endMs);
    this.cancelled.clear();
  }

  /** A framework can take an answer from its run without asking again. That wait has ended when the attempt has begun. */
  private endUnreachedQuestions(): void {
    const { claimed, start } = this;
    if (!this.tracer || !start) return;
    const end = (name: string, outcome: WaitOutcome): void => {
      const place = placeOf('question', name);
      if (this.reached.has(place)) return;
      this.reached.set(place, { type: 'question', name, parent: start.context });
      this.endWait(place, outcome, start.ms);
    };
    for (const { id } of claimed.run.answers) end(id, 'done');
    for (const question of claimed.unanswered) if (question.timed_out) end(question.id, 'failed');
  }

  private record(): void {
    const starts = [...this.starts].slice(0, RECORDED_WAITS);
    if (JSON.stringify(starts) === JSON.stringify(Object.entries(this.recorded))) return;
    this.recorded = Object.fromEntries(starts);
    this.journal.setRecord(RECORD_NAME, 'spans', { spans: this.recorded });
  }

  private attributesOf(name: string): Record<string, string> {
    return { 'agentstate.run.id': this.claimed.run.id, 'agentstate.name': name };
  }
}

function recordError(span: Span, error: unknown): void {
  const name = classNameOf(error);
  span.setAttribute('error.type', name);
  span.setStatus({ code: ERROR, message: summaryOf(error) });
  span.recordException({ name, message: textOf(error), stack: traceOf(error) });
}
