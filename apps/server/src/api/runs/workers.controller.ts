import type { IncomingHttpHeaders } from 'node:http';
import { Controller, Inject } from '@nestjs/common';
import { ApiProperty, ApiTags, PickType } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import {
  type CallOutcome,
  type CallResult,
  type ClaimFilter,
  type CommitSeq,
  type Fence,
  type Lease,
  LIMITS,
  parseExactJson,
  RUN_IDS,
  RUN_TYPES,
  type RunReport,
  StateError,
  stringifyExactJson,
  TENANCY_KEY,
} from '#contracts';
import type { Caller, Engine, PoolClaimed } from '#replication';
import { StoredRun } from '#state-machine';
import { type Access, bodyTooLarge, type CapabilityOperation } from '../../auth';
import { SERVER_CONFIG, type ServerConfig } from '../../config';
import { invalidField, STATUS_TABLE } from '../../http/errors';
import type { ApiReply, ApiRequest, HttpRequest } from '../../pipeline';
import { ENGINE } from '../../replication';
import { ClaimDto } from '../claims/claim.dto';
import { ClaimsService } from '../claims/claims.service';
import { LeaseView } from '../leases/leases.controller';
import { Route } from '../openapi';
import { ALL_CONDITIONS, refuseConditions } from '../requests/conditions';
import { OptionalField, TEXT, wholeNumber } from '../requests/fields';
import { IDEMPOTENCY_HEADERS, NoParameters } from '../requests/parameters';
import { provenanceOf } from '../requests/provenance';
import { leaseJson, rejection, sendDeleted, sendJson, sendJsonOfGroups } from '../responses/responses';
import { type Done, EngineWrites } from '../writes/engine-writes';
import { denied } from '../writes/permissions';
import { PREFER_PACKED_HEADER, prefersPacked } from './packed-output';
import { LEVELS_AROUND_DATA, readReport, ReportsDto } from './reports.dto';
import { JOURNAL_START, journalJson, RunReads } from './run-reads';
import { runJson, RunView } from './run.view';
import { AGENTS, millisecondsOf, RUN_NAME, type Seconds, TIMEOUT } from './runs.dto';
import { RUN_PATH, runIdOf } from './runs.controller';

const READY = { prefix: RUN_IDS.queue, typePrefix: RUN_TYPES.queue, tags: { state: 'ready' } };
const readyFor = (agent: string): ClaimFilter => ({
  prefix: RUN_IDS.queue,
  type: RUN_TYPES.agentQueue,
  tags: { ...READY.tags, agent },
});
/** Starting a child takes as long as storing this many results. */
const START_RESULTS = 16;
const MAX_ATTEMPTS_DEFAULT = 5;
const RETRY_DELAY_MS_DEFAULT = 1_000;
/** A header, because servers of 0.3 refuse unknown fields and parameters. */
const LISTENER_HEADER = {
  name: 'Run-Listener',
  description: 'A random name of the worker. The outcomes of the claimed runs get it as their tag listener',
  example: 'f3a9c1',
};

const SUSPECTS_HEADER = {
  name: 'Run-Suspects',
  description: '0 or 1: the number of runs that the worker takes although they may have killed other workers',
  example: '1',
};

const WAKES_HEADER = {
  name: 'Run-Wakes',
  description: '1 if the worker supports receive and triggers. Others get no run that needs those',
  example: '1',
};

const TEST_CLOCK_MS = {
  required: false,
  example: 1_799_053_200_000,
  description: 'The time of the node in milliseconds since 1970, if it has a test clock',
};

class ClaimRunsDto extends PickType(ClaimDto, ['owner', 'ttl', 'limit', 'wait_seconds']) {
  @OptionalField(wholeNumber(1), {
    default: MAX_ATTEMPTS_DEFAULT,
    description: 'Failed attempts without progress after which a run fails',
  })
  max_attempts?: number | null;

  @OptionalField(wholeNumber(0), {
    default: RETRY_DELAY_MS_DEFAULT,
    description: 'Delay of the first retry; it doubles with each',
  })
  retry_delay_ms?: number | null;

  @OptionalField(RUN_NAME, { description: 'Claims the runs of this agent. Default: those without an agent' })
  agent?: string | null;

  @OptionalField(AGENTS, {
    description: 'Several agents, instead of agent. null stands for the runs without one',
  })
  agents?: readonly (string | null)[] | null;

  @OptionalField(TIMEOUT, { description: 'A run fails after this much time as running' })
  timeout_seconds?: Seconds | null;
}

class JournalParameters {
  @OptionalField(TEXT, { description: 'next of the claim or of the previous page' })
  cursor?: string;
}

/** This and the following classes are used only for the documentation. */
class JournalView {
  @ApiProperty({ type: [Object], example: [], description: 'The events of earlier attempts' })
  events!: readonly unknown[];

  @ApiProperty({ type: [Object], example: [], description: 'Their results, each with name and value' })
  results!: readonly unknown[];

  @ApiProperty({
    type: String,
    nullable: true,
    example: null,
    description: 'The cursor of further events and results',
  })
  next!: string | null;
}

class ClaimedRunView extends JournalView {
  @ApiProperty({ type: RunView })
  run!: RunView;

  @ApiProperty({ example: '4f1c…', description: 'A random name of the run, which only its successors share' })
  key!: string;

  @ApiProperty({
    example: 'message-1',
    description: 'The id of the first run that this one continues, or its own',
  })
  first_id!: string;

  @ApiProperty({ example: '4f1c…', description: 'The idempotency keys of effects are derived from it' })
  once_key!: string;

  @ApiProperty({ example: false, description: 'Whether the attempt must begin with a restart event' })
  restart!: boolean;

  @ApiProperty({
    type: [Object],
    example: [],
    description: 'Questions that have timed out or were not asked again',
  })
  unanswered!: readonly unknown[];

  @ApiProperty({
    type: Object,
    nullable: true,
    example: null,
    description: 'offset and place of the last wait',
  })
  last_wait!: object | null;

  @ApiProperty({ type: String, nullable: true, example: null, description: 'The traceparent of the send' })
  trace!: string | null;

  @ApiProperty({ required: false, example: 'f3a9c1', description: 'Run-Listener, if all nodes support it' })
  listener?: string;

  @ApiProperty({ required: false, example: true, description: 'The run may have killed its last workers' })
  suspect?: true;

  @ApiProperty({
    required: false,
    example: true,
    description: 'All nodes support messages, and the claim had Run-Wakes',
  })
  can_receive?: true;

  @ApiProperty({ required: false, example: true, description: 'All nodes accept the tries of a report' })
  timeline?: true;

  @ApiProperty({ type: LeaseView, description: 'The lease of the thread' })
  lease!: LeaseView;

  @ApiProperty({
    type: Object,
    required: false,
    example: { key: TENANCY_KEY, token: 12 },
    description: 'A fence for writes, which holds until the namespace is removed or rewound',
  })
  tenancy?: Fence;

  @ApiProperty(TEST_CLOCK_MS)
  test_clock_ms?: number;
}

class ReportedView {
  @ApiProperty({
    type: 'integer',
    example: 200,
    description: 'As for a request of its own. An error has code and detail',
  })
  status!: number;

  @ApiProperty({ required: false, example: false, description: 'Whether a client has stopped the run' })
  stopping?: boolean;

  @ApiProperty({
    required: false,
    example: true,
    description: 'The run stays idle, because its namespace has reached max_running',
  })
  held_back?: true;

  @ApiProperty({ type: [Object], required: false, example: [], description: 'The result of its take' })
  messages?: unknown;

  @ApiProperty(TEST_CLOCK_MS)
  test_clock_ms?: number;
}

interface Claimed {
  readonly run: StoredRun;
  readonly seq: CommitSeq;
  readonly lease: Lease;
  readonly tenancy: Fence | undefined;
}

/** The routes of workers; see docs/reference/run-workers.md. */
@ApiTags('runs')
@Controller()
export class WorkersController {
  constructor(
    @Inject(SERVER_CONFIG) private readonly config: ServerConfig,
    @Inject(ENGINE) private readonly engine: Engine,
    private readonly claims: ClaimsService,
    private readonly writes: EngineWrites,
    private readonly reads: RunReads,
  ) {}

  @Route('POST /v1/:ns/runs/claim', {
    capability: 'LEASE',
    takesPattern: true,
    metric: 'run_claim',
    isOnChannels: true,
    body: ClaimRunsDto,
    query: NoParameters,
    summary:
      'Lease threads that have a queued run, and start those runs. With a pattern, namespaces take turns',
    response: ClaimedRunView,
    isArray: true,
    empty: 'No run is queued',
    headers: [...IDEMPOTENCY_HEADERS, LISTENER_HEADER, SUSPECTS_HEADER, WAKES_HEADER, PREFER_PACKED_HEADER],
    errors: ['idempotency_key_reused', 'too_many_watchers', 'overloaded', 'not_ready', 'storage_full'],
  })
  async claim(request: ApiRequest<ClaimRunsDto>, reply: ApiReply): Promise<void> {
    const { access, body } = request;
    if (typeof body.agent === 'string' && body.agents)
      throw invalidField('agents', 'cannot be combined with agent');
    const runs = {
      maxAttempts: body.max_attempts ?? MAX_ATTEMPTS_DEFAULT,
      retryDelayMs: body.retry_delay_ms ?? RETRY_DELAY_MS_DEFAULT,
      agent: body.agent ?? undefined,
      timeoutMs: millisecondsOf(body.timeout_seconds),
      listener: listenerOf(request),
      takesSuspect: takesSuspect(request),
      supportsWakes: supportsWakes(request.headers) || undefined,
      agents: body.agents ?? undefined,
      permit: access.capability?.token.permit?.name,
    };
    const filter = runs.agent === undefined ? READY : readyFor(runs.agent);
    if (access.pattern)
      return this.sendPoolClaim(
        request,
        reply,
        await this.claims.takeAcross(request, reply, { filter, runs }),
      );
    requireOperation(access, 'PUT');
    const done = await this.claims.take(request, reply, { filter, isFair: true, runs });
    if (!done) return;
    if (done.results.length === 0) return sendDeleted(reply, done.commitSeq);
    sendJson(reply, done.commitSeq, await this.claimedList(request, [done]));
  }

  @Route('GET /v1/:ns/runs/:id/journal', {
    capability: 'GET',
    metric: 'run_journal',
    query: JournalParameters,
    summary: 'Read the events and results of a run that did not fit into its claim',
    path: RUN_PATH,
    response: JournalView,
    headers: [PREFER_PACKED_HEADER],
    errors: ['not_found', 'compacted'],
  })
  async journal(request: HttpRequest<unknown, JournalParameters>, reply: FastifyReply): Promise<void> {
    const at = await this.reads.run(request.access, runIdOf(request));
    const { access, headers, query } = request;
    sendJson(
      reply,
      at.seq,
      `{${await this.reads.journal(access, at, prefersPacked(headers), query.cursor)}}`,
    );
  }

  @Route('POST /v1/:ns/runs/reports', {
    capability: 'PUT',
    metric: 'run_report',
    isOnChannels: true,
    extra: { bytes: LIMITS.runReportExtraBytes, depth: LEVELS_AROUND_DATA, hasLoneSurrogates: true },
    body: ReportsDto,
    query: NoParameters,
    summary:
      'Store the events, results and ends of claimed runs in one commit; each report has its own result',
    response: ReportedView,
    isArray: true,
    errors: ['overloaded', 'not_ready', 'storage_full'],
  })
  async report(request: ApiRequest<ReportsDto>, reply: ApiReply): Promise<void> {
    const { access, body, headers } = request;
    requireOperation(access, 'LEASE');
    refuseConditions(headers, ALL_CONDITIONS, 'does not apply to reports; each has its fencing token');
    const fitting = (json: string): string => {
      if (Buffer.byteLength(json) <= access.bodyLimitBytes) return json;
      throw bodyTooLarge(access, this.config.maxBodyBytes);
    };
    const views: object[] = [];
    let pending = new Map<number, RunReport>();
    for (const [at, given] of body.reports.entries()) {
      try {
        pending.set(at, readReport(given, at, fitting));
      } catch (error) {
        if (!(error instanceof StateError)) throw error;
        views[at] = refusalOf(error);
      }
    }
    const sizes = Array.from(
      pending.values(),
      ({ results, starts = [] }) => results.length + starts.length * START_RESULTS,
    );
    if (sizes.reduce((sum, size) => sum + size, 0) > LIMITS.runReportResults)
      throw invalidField(
        'reports',
        `must have at most ${LIMITS.runReportResults} results in total; a start counts as ${START_RESULTS}`,
      );
    let position = 0 as CommitSeq;
    while (pending.size > 0) {
      const action = {
        type: 'report',
        reports: [...pending.values()],
        limitBytes: access.bodyLimitBytes,
      } as const;
      const { commitSeq, results } = await this.writes.commit(request, reply, {
        kind: 'runs',
        ns: access.ns,
        action,
        provenance: provenanceOf(request),
      });
      position = commitSeq;
      const outcomes = [...pending].map(([at, report], index) => ({
        at,
        report,
        ...(results[index] as CallResult),
      }));
      for (const { at, outcome } of outcomes)
        views[at] = { ...viewOf(outcome), test_clock_ms: this.engine.testClock?.nowMs() };
      pending = new Map(
        outcomes.filter(({ outcome }) => outcome.kind === 'skipped').map(({ at, report }) => [at, report]),
      );
    }
    sendJson(reply, position, stringifyExactJson(views));
  }

  private async sendPoolClaim(
    request: ApiRequest,
    reply: ApiReply,
    claimed: PoolClaimed | undefined,
  ): Promise<void> {
    if (!claimed) return;
    const { claims, warning } = claimed;
    if (warning !== undefined) reply.header('run-warning', warning.replace(/[^ -~]/g, '?'));
    if (claims.length === 0) return void reply.code(204).send();
    for (const { ns } of claims) request.access.otherNamespaces.push({ ns, operation: 'LEASE' });
    sendJsonOfGroups(
      reply,
      await this.claimedList(
        request,
        claims.map(({ outcome }) => outcome),
      ),
    );
  }

  private async claimedList({ access, headers }: ApiRequest, claims: readonly Done[]): Promise<string> {
    const claimed: string[] = [];
    let characters = 0;
    for (const { commitSeq, results } of claims)
      for (const [at, result] of results.entries()) {
        const [run, next] = [result.kind === 'object' && StoredRun.parse(result.json), results[at + 1]];
        if (!run || next?.kind !== 'lease') continue;
        const json = await this.claimedJson(
          { ns: run.namespace, subject: access.subject },
          { run, seq: commitSeq, lease: next.lease, tenancy: tenancyIn(results) },
          characters < LIMITS.pageBytes,
          headers,
        );
        characters += json.length;
        claimed.push(json);
      }
    return `[${claimed.join(',')}]`;
  }

  private async claimedJson(
    caller: Caller,
    { run, seq, lease, tenancy }: Claimed,
    hasRoom: boolean,
    headers: IncomingHttpHeaders,
  ): Promise<string> {
    const mayPack = prefersPacked(headers);
    const restart = run.value('restart') === true;
    const later = (): string => journalJson({ next: JOURNAL_START });
    let journal = journalJson({});
    // The run has started, so its worker must get it even if this read fails.
    if (restart || run.hasAsked || ['paused', 'last_wait', 'continues'].some((name) => run.fields.has(name)))
      journal = hasRoom ? await this.reads.journal(caller, { run, seq }, mayPack).catch(later) : later();
    const keys = `"key":"${run.key}","once_key":${JSON.stringify(run.onceKey)},"first_id":${JSON.stringify(run.firstId)}`;
    const past = `"unanswered":${stringifyExactJson(run.unanswered)},"last_wait":${run.fields.get('last_wait') ?? 'null'}`;
    const trace = JSON.stringify(run.text('trace'));
    const isListening = run.listener !== undefined && run.stay?.token === lease.token;
    const listener = isListening ? `"listener":${JSON.stringify(run.listener)},` : '';
    const suspect = run.value('suspect') === true ? '"suspect":true,' : '';
    const clock = this.engine.testClock ? `"test_clock_ms":${this.engine.testClock.nowMs()},` : '';
    const fence = tenancy ? `"tenancy":${JSON.stringify(tenancy)},` : '';
    // The same rules have brought the tenancy, timelines and messages.
    const timeline = tenancy ? '"timeline":true,' : '';
    // If a proxy drops the header, no worker could continue the run.
    const receives = tenancy && supportsWakes(headers) ? '"can_receive":true,' : '';
    return `{"run":${runJson(run)},${listener}${suspect}${fence}${receives}${timeline}${clock}${keys},${past},"trace":${trace},"restart":${restart},"lease":${leaseJson(lease)},${journal}}`;
  }
}

function tenancyIn(results: Done['results']): Fence | undefined {
  const last = results.at(-1);
  return last?.kind === 'lease' && last.lease.key === TENANCY_KEY
    ? { key: TENANCY_KEY, token: last.lease.token }
    : undefined;
}

function listenerOf({ headers }: ApiRequest): string | undefined {
  const listener = headers['run-listener'];
  const reason = listener === undefined ? undefined : RUN_NAME(listener);
  if (reason !== undefined) throw invalidField(LISTENER_HEADER.name, reason);
  return listener as string | undefined;
}

const supportsWakes = (headers: IncomingHttpHeaders): boolean => headers['run-wakes'] === '1';

function takesSuspect({ headers }: ApiRequest): boolean | undefined {
  const count = headers['run-suspects'];
  if (count === undefined) return undefined;
  if (count !== '0' && count !== '1') throw invalidField(SUSPECTS_HEADER.name, 'must be 0 or 1');
  return count === '1';
}

function requireOperation({ ns, capability }: Access, operation: CapabilityOperation): void {
  if (capability?.operations.has(operation) === false) throw denied(operation, ns);
}

function viewOf(outcome: CallOutcome): object {
  if (outcome.kind === 'rejected') return refusalOf(rejection(outcome));
  const [result] = outcome.kind === 'done' ? outcome.results : [];
  const reported = result?.kind === 'reported' ? result : undefined;
  return {
    status: 200,
    stopping: reported?.isStopping ?? false,
    held_back: reported?.isHeldBack,
    messages: reported?.messagesJson && parseExactJson(reported.messagesJson),
  } satisfies ReportedView;
}

function refusalOf({ code, message: detail, extras }: StateError): object {
  return { status: STATUS_TABLE[code].status, code, detail, ...extras };
}
