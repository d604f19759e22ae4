import type { IncomingHttpHeaders } from 'node:http';
import { Counter, type Registry } from 'prom-client';
import type { CallOutcome, ChangeBatch, CommandOutcome, GroupId } from '#contracts';
import type { TracedCommand, WriteTracer } from '#replication';
import type { OtlpExport, SampledSpan } from '#telemetry';
import { stateErrorOf } from '../http/errors';
import { traceOf } from '../http/identifiers';
import { SharedBudget } from './shared-budget';

interface TracedRequest {
  readonly method: string;
  readonly headers: IncomingHttpHeaders;
  readonly route: { readonly url: string } | undefined;
  readonly access: { readonly ns: string; readonly capability?: { readonly actor?: string } };
  readonly errorCode: string | undefined;
}

/**
 * Creates all spans of a node. They contain routes, namespaces, positions and error codes, but no ids, bodies, tokens or
 * error messages. Clients decide which of their traces are sampled, so each actor has a budget of spans.
 */
export class Tracing implements WriteTracer {
  private readonly requests = new WeakMap<TracedRequest, SampledSpan>();
  private readonly budget: SharedBudget;
  private readonly dropped: Counter;
  private readonly startedMs = Date.now();

  constructor(
    private readonly otlp: OtlpExport,
    registry: Registry,
    spansPerSecond: number,
  ) {
    this.budget = new SharedBudget(spansPerSecond);
    this.dropped = new Counter({
      name: 'trace_spans_dropped_total',
      help: 'Sampled spans that were dropped because of TRACE_SPANS_PER_SECOND',
      registers: [registry],
    });
  }

  /** Called after authorization, so that anonymous clients cause no spans. */
  requestBegan(request: TracedRequest): void {
    const { access } = request;
    const trace = traceOf(request.headers);
    const span = this.otlp.startSpan(`${request.method} ${request.route?.url}`, 'SERVER', trace);
    if (span === undefined || !this.affords(access.capability?.actor ?? access.ns)) return;
    this.requests.set(request, span);
    // A write stores the header of its client unchanged. Without one, it stores the trace that begins here.
    if (trace === undefined) request.headers['traceparent'] = span.traceparent;
  }

  responseBegan(request: TracedRequest, status: number): void {
    this.requests.get(request)?.end(
      {
        'http.request.method': request.method,
        'http.route': request.route?.url,
        'http.response.status_code': status,
        'agentstate.namespace': request.access.ns || undefined,
        'agentstate.code': request.errorCode,
      },
      status >= 500 ? request.errorCode : undefined,
    );
  }

  began(
    step: 'forward' | 'commit',
    group: GroupId,
    command: TracedCommand,
    outcome: Promise<CommandOutcome>,
  ): void {
    for (const [at, call] of command.calls?.entries() ?? []) {
      if (call.kind !== 'write' || call.provenance?.trace === undefined) continue;
      const { ns } = command;
      this.trace(step, group, { ns, provenance: call.provenance }, () =>
        outcome.then((all) => outcomeOfCall(all, at)),
      );
    }
    this.trace(step, group, command, () => outcome);
  }

  private trace(
    step: string,
    group: GroupId,
    command: TracedCommand,
    ended: () => Promise<CallOutcome>,
  ): void {
    const span = this.spanOf(step, command);
    if (span === undefined) return;
    const place = { 'agentstate.namespace': command.ns, 'agentstate.group': group };
    ended().then(
      (result) =>
        span.end(
          result.kind === 'done'
            ? { 'agentstate.commit_seq': result.commitSeq, ...place }
            : { 'agentstate.code': result.kind === 'rejected' ? result.code : undefined, ...place },
        ),
      (error: unknown) => span.end(place, stateErrorOf(error).code),
    );
  }

  applying(group: GroupId): (changes: readonly ChangeBatch[]) => void {
    const startMs = performance.now();
    return (changes) => {
      for (const batch of changes) {
        // After a restart, the log repeats earlier changes.
        if (batch.tsMs < this.startedMs) continue;
        this.spanOf('apply', batch, startMs)?.end({ 'agentstate.group': group, ...placeOf(batch) });
      }
    };
  }

  /** One span for all watchers of this node, however many there are. */
  delivered(batch: ChangeBatch, watchers: number, elapsedMs: number): void {
    const span = this.spanOf('watch deliver', batch, performance.now() - elapsedMs);
    span?.end({ 'agentstate.watchers': watchers, ...placeOf(batch) });
  }

  private spanOf(name: string, { ns, provenance }: TracedCommand, startMs?: number): SampledSpan | undefined {
    if (provenance?.trace === undefined) return undefined;
    const span = this.otlp.startSpan(name, 'INTERNAL', provenance.trace, startMs);
    return span && this.affords(provenance.by ?? ns) ? span : undefined;
  }

  private affords(source: string): boolean {
    if (this.budget.take(source)) return true;
    this.dropped.inc();
    return false;
  }
}

function outcomeOfCall(outcome: CommandOutcome, at: number): CallOutcome {
  const result = outcome.kind === 'done' ? outcome.results[at] : undefined;
  return result?.kind === 'call' ? result.outcome : outcome;
}

function placeOf({ ns, commitSeq }: ChangeBatch): Record<string, string | number> {
  return { 'agentstate.namespace': ns, 'agentstate.commit_seq': commitSeq };
}
