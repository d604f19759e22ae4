import { Inject, Injectable, Optional } from '@nestjs/common';
import { CALLS_LEVEL, LIMITS, StateError } from '#contracts';
import type { Engine } from '#replication';
import { Pending } from '#tokens';
import { Authorizer, type CapabilityOperation, mcpNamespaceOf } from '../auth';
import { memoryBudget, SERVER_CONFIG, type ServerConfig } from '../config';
import { stateErrorOf } from '../http/errors';
import { errorResponse } from '../http/event-source';
import { patternOf } from '../http/identifiers';
import { JSON_CONTENT_TYPE } from '../http/json-text';
import { queryParameters } from '../http/query-string';
import { LOGGER, type Logger } from '../logging';
import { ServerMetrics } from '../metrics';
import { ENGINE } from '../replication';
import { Tracing } from '../telemetry/tracing';
import { AuditLog } from './audit-log';
import { expectedBytes, letOthersRun, parseBody, readBody } from './body';
import type { ApiReply, ApiRequest } from './request';
import { RequestAdmission } from './request-admission';
import type { NamedRoute, RouteRules } from './route';
import { validatorOf } from './validator';

export interface ServedRoute extends NamedRoute {
  /** Sends a response, or returns a value to send as JSON. */
  readonly handle: (request: ApiRequest, reply: ApiReply) => unknown;
}

/** Throws to refuse a request, and returns a promise to delay it. */
type Stage = (request: ApiRequest, route: ServedRoute, reply: ApiReply) => Promise<void> | void;

/** After a longer validation, such as that of a large `where`, other work runs before the handler. */
const SLOW_VALIDATION_MS = 10;
const SHARED_CALLS = String(LIMITS.sharedCalls);
const WRITES: ReadonlySet<CapabilityOperation | undefined> = new Set(['PUT', 'DELETE', 'LEASE'] as const);

/**
 * The one way from a request to its handler. A carrier (HTTP, a channel, or a shared request) decodes a request, passes
 * it to {@link run}, encodes the response, and calls {@link report}. A rule for all requests is a stage in this file.
 */
@Injectable()
export class Pipeline {
  /** By method and URL, such as `GET /v1/:ns/objects/:id`. */
  readonly routes = new Map<string, ServedRoute>();
  private readonly load: RequestAdmission;
  /** The calls of a shared request can all fail with one error. */
  private lastLogged: StateError | undefined;

  // The stages before `body` need only the path and the headers, so that no body is read in vain.
  private readonly stages: readonly Stage[] = [
    this.token.bind(this),
    this.region.bind(this),
    this.limits.bind(this),
    this.hints.bind(this),
    this.admission.bind(this),
    this.body.bind(this),
    this.turn.bind(this),
  ];

  // These run within the request's turn of the event loop, which measures their time.
  private readonly stagesInTurn: readonly Stage[] = [
    parseBody,
    this.validation.bind(this),
    this.handler.bind(this),
  ];

  constructor(
    @Inject(SERVER_CONFIG) private readonly config: ServerConfig,
    @Inject(ENGINE) private readonly engine: Engine,
    @Inject(LOGGER) private readonly logger: Logger,
    private readonly authorizer: Authorizer,
    private readonly audit: AuditLog,
    private readonly metrics: ServerMetrics,
    @Optional() private readonly tracing?: Tracing,
  ) {
    this.load = new RequestAdmission(memoryBudget(config.memoryLimitBytes).requestBytes, engine.queues);
  }

  add(method: string, url: string, rules: RouteRules, handle: ServedRoute['handle']): ServedRoute {
    const route = { ...rules, capability: [rules.capability].flat(), method, url, handle };
    if (route.metric !== undefined) this.metrics.ops.add(route.metric);
    this.routes.set(`${method} ${url}`, route);
    return route;
  }

  /** The error of a stage becomes the response. */
  async run(request: ApiRequest, route: ServedRoute, reply: ApiReply): Promise<void> {
    request.route = route;
    try {
      await pass(this.stages, request, route, reply);
    } catch (error) {
      this.fail(request, reply, error);
    } finally {
      this.load.leave(request);
    }
  }

  /** Responds with an error, unless the response has begun. */
  fail(request: ApiRequest, reply: ApiReply, thrown: unknown): void {
    const error = stateErrorOf(thrown);
    request.errorCode = error.code;
    if (error.code === 'internal' && error !== this.lastLogged) {
      this.lastLogged = error;
      this.logger.error(
        { request_id: request.id, err: error.cause ?? error },
        'request failed with an internal error',
      );
    }
    if (reply.sent) return;
    const { status, headers, text } = errorResponse(request, error, request.id);
    for (const [name, value] of headers) reply.header(name, value);
    reply.code(status).send(text);
  }

  /** The last stages: audit, metrics and tracing. They run when a response begins, even if its client has disconnected. */
  report(request: ApiRequest, status: number, nowMs: number = performance.now()): void {
    const { route, calls, startMs } = request;
    if (calls?.length) for (const call of calls) this.report(call.request, call.status, nowMs);
    else this.audit.record(request, status);
    if (route?.metric !== undefined && startMs !== undefined)
      this.metrics.ops.record(route.metric, request.errorCode, (nowMs - startMs) / 1_000);
    this.tracing?.responseBegan(request, status);
  }

  /** Verifies the token, and checks that it grants the operation on the namespace, in this region. */
  private token(request: ApiRequest, route: ServedRoute): Promise<void> | void {
    const granted = request.sharing?.granted;
    if (granted) return void (request.access = granted);
    const { authorizer } = this;
    const { liveCapability: live, isMcp } = route;
    try {
      const query: { ns?: string; live?: string } = live || isMcp ? queryParameters(request.url) : NO_QUERY;
      const capability = request.sharing ? request.sharing.capability : authorizer.authenticate(request.raw);
      const ns = isMcp ? (query.ns ?? mcpNamespaceOf(capability)) : (request.params as { ns?: string }).ns;
      const pattern = route.takesPattern && patternOf(ns ?? '');
      const access = authorizer.authorize(
        capability,
        live && 'live' in query ? [live] : route.capability,
        pattern ? undefined : ns,
        request.headers['x-actor'] as string | undefined,
      );
      request.access = pattern ? { pattern, ...access } : access;
    } catch (error) {
      if (!(error instanceof Pending)) throw error;
      return error.ready.then(() => {
        if (request.bodySource.isDisconnected) throw disconnected();
        return this.token(request, route);
      });
    }
  }

  /** Precedes the limits, because a node outside the pinned regions must not keep counters of the namespace. */
  private region({ access }: ApiRequest): void {
    this.authorizer.checkRegionPin(access.ns, access.operation);
  }

  private limits({ access, sharing }: ApiRequest): void {
    try {
      if (!sharing?.isCounted) this.authorizer.limit(access);
    } catch (error) {
      if (!sharing) throw error;
      sharing.overLimit = stateErrorOf(error);
    }
  }

  /** Starts the span, and lets the client share its next requests and send its writes straight to the leader. */
  private hints(request: ApiRequest, route: ServedRoute, reply: ApiReply): void {
    request.isAdmitted = true;
    if (request.sharing) return;
    this.tracing?.requestBegan(request);
    const { ns } = request.access;
    if (ns !== '' && this.engine.commandLevel >= CALLS_LEVEL)
      reply.header('x-agentstate-calls', SHARED_CALLS);
    const leader = WRITES.has(route.capability[0]) ? this.engine.leaderHint(ns) : undefined;
    if (leader)
      reply.header('x-agentstate-leader', leader.url).header('x-agentstate-leader-instance', leader.instance);
  }

  /** Delays or refuses a caller that sends more than its share. A shared request has entered for its calls. */
  private admission(request: ApiRequest, route: ServedRoute): Promise<void> | void {
    if (!request.sharing) return this.load.enter(request, route, expectedBytes(request, route));
  }

  private body(request: ApiRequest, route: ServedRoute): Promise<void> | void {
    const bytes = readBody(request, route, this.config.maxBodyBytes);
    if (bytes instanceof Promise) return bytes.then((all) => void (request.body = all));
    request.body = bytes;
  }

  private turn(request: ApiRequest, route: ServedRoute, reply: ApiReply): Promise<void> | void {
    return this.load.inTurn(request, route, () => pass(this.stagesInTurn, request, route, reply));
  }

  private validation(
    request: ApiRequest,
    { query, addedParameters, body }: ServedRoute,
  ): Promise<void> | void {
    const startMs = (request.startMs = performance.now());
    const given = queryParameters(request.url);
    const parameters = addedParameters
      ? Object.fromEntries(Object.entries(given).filter(([name]) => addedParameters.includes(name)))
      : given;
    request.query = query ? validatorOf(query).readParameters(parameters) : parameters;
    if (body === undefined) return;
    validatorOf(body).read(request.body);
    if (performance.now() - startMs >= SLOW_VALIDATION_MS) return letOthersRun();
  }

  private async handler(request: ApiRequest, route: ServedRoute, reply: ApiReply): Promise<void> {
    const result = await route.handle(request, reply);
    if (result !== undefined) reply.header('content-type', JSON_CONTENT_TYPE).send(JSON.stringify(result));
  }
}

const NO_QUERY = {};

/** Calls the stages in order, without a pause unless one of them returns a promise. */
function pass(
  stages: readonly Stage[],
  request: ApiRequest,
  route: ServedRoute,
  reply: ApiReply,
): Promise<void> | void {
  for (let at = 0; at < stages.length; at++) {
    const delay = (stages[at] as Stage)(request, route, reply);
    if (delay === undefined) continue;
    return at === stages.length - 1
      ? delay
      : delay.then(() => pass(stages.slice(at + 1), request, route, reply));
  }
}

function disconnected(): StateError {
  return new StateError(
    'invalid_request',
    'The connection ended before the token was verified. Send the request again.',
  );
}
