import { randomBytes } from 'node:crypto';
import { Controller, Inject } from '@nestjs/common';
import { ApiProperty, ApiTags } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import { LIMITS, matchesPattern, StateError } from '#contracts';
import type { Engine, PermitState } from '#replication';
import { formatTime } from '#state-machine';
import { derived, isNamespacePattern, LIST_ENTRIES_MAX, PERMIT_NAME, splitToken } from '#tokens';
import { AccessStore, Authorizer } from '../../auth';
import { invalidField } from '../../http/errors';
import { dataNamespaceError, pathParameter } from '../../http/identifiers';
import type { HttpRequest } from '../../pipeline';
import { ENGINE } from '../../replication';
import { Route } from '../openapi';
import { Field, OptionalField, rule, wholeNumber } from '../requests/fields';
import { NoParameters, readOptions } from '../requests/parameters';
import { provenanceOf } from '../requests/provenance';
import { derivableToken } from '../tokens/derivable-token';
import { EngineWrites } from '../writes/engine-writes';
import { AGENTS } from './runs.dto';

const WORKER_OPERATIONS = ['GET', 'PUT', 'LEASE'] as const;
const EXAMPLE_PERMIT = '4f1c9a2e4f1c9a2e4f1c9a2e4f1c9a2e';

const isGrant = (ns: unknown): boolean =>
  typeof ns === 'string' &&
  isNamespacePattern(ns) &&
  dataNamespaceError(ns.replace(/\*$/, 'a')) === undefined;

const GRANTS = rule({ type: [String], maxItems: LIST_ENTRIES_MAX - 1 }, (value) =>
  Array.isArray(value) && value.length < LIST_ENTRIES_MAX && value.every(isGrant)
    ? undefined
    : `must be a list of fewer than ${LIST_ENTRIES_MAX} namespaces or patterns`,
);

interface NamedPermit {
  readonly namespace: string;
  readonly permit: string;
}

function isNamedPermit(value: unknown): boolean {
  const { namespace, permit } = Object(value) as Partial<Record<keyof NamedPermit, unknown>>;
  return (
    dataNamespaceError(namespace) === undefined && typeof permit === 'string' && PERMIT_NAME.test(permit)
  );
}

const PERMITS = rule({ type: [Object], maxItems: LIMITS.runPermits }, (value) =>
  Array.isArray(value) && value.length <= LIMITS.runPermits && value.every(isNamedPermit)
    ? undefined
    : `must be a list of at most ${LIMITS.runPermits} objects with a namespace and the name of its permit`,
);

class PermitDto {
  @Field(wholeNumber(LIMITS.leaseMinSeconds, LIMITS.leaseMaxSeconds), {
    example: 3_600,
    description: 'The seconds until the permit and its token expire',
  })
  ttl!: number;

  @OptionalField(GRANTS, {
    description: 'Further namespaces or patterns for the token. It claims no runs there',
  })
  grants?: readonly string[] | null;
}

class WorkDto {
  @OptionalField(AGENTS, {
    description: 'Only the runs of these agents count; null stands for those without one',
  })
  agents?: readonly (string | null)[] | null;

  @OptionalField(PERMITS, { description: 'The permits to report on, each with namespace and permit' })
  permits?: readonly NamedPermit[] | null;
}

class PermitView {
  @ApiProperty({ example: EXAMPLE_PERMIT, description: 'Its name' })
  permit!: string;

  @ApiProperty({ description: "Derived from the request's token, for the worker" })
  token!: string;

  @ApiProperty({ format: 'date-time', description: "After ttl, or with the request's token" })
  expires_at!: string;
}

class EndedPermitView {
  @ApiProperty({
    example: false,
    description: 'Whether the worker still has runs. Repeat the request until it has none',
  })
  has_runs!: boolean;
}

class PermitStateView {
  @ApiProperty({ enum: ['valid', 'ended', 'elsewhere', 'unknown'], example: 'valid' })
  state!: PermitState['state'];

  @ApiProperty({
    required: false,
    type: 'integer',
    example: 12,
    description: 'The position of its last claim, or 0',
  })
  claim_seq?: number;

  @ApiProperty({
    required: false,
    type: 'integer',
    example: 1,
    description: 'The running runs of its worker',
  })
  running?: number;
}

class WorkView {
  @ApiProperty({
    type: [String],
    example: ['t/acme'],
    description: 'The namespaces with a due run, in the order of their turns',
  })
  due!: readonly string[];

  @ApiProperty({ type: [PermitStateView], description: 'In the order of the request' })
  permits!: readonly PermitStateView[];

  @ApiProperty({ type: [Number], example: [], description: 'The groups whose namespaces are missing in due' })
  unreachable_groups!: readonly number[];
}

/** The routes of `agentstate workers`; see docs/reference/run-workers.md, "Permits". */
@ApiTags('runs')
@Controller()
export class PermitsController {
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    private readonly authorizer: Authorizer,
    private readonly store: AccessStore,
    private readonly writes: EngineWrites,
  ) {}

  @Route('POST /v1/:ns/runs/work', {
    capability: 'LEASE',
    takesPattern: true,
    metric: 'run_work',
    body: WorkDto,
    query: NoParameters,
    summary: 'Find the namespaces with due runs, and the state of permits',
    response: WorkView,
    errors: ['not_ready'],
  })
  async work({ access, body }: HttpRequest<WorkDto>): Promise<WorkView> {
    const patterns = this.authorizer.namespacesOf(access, WORKER_OPERATIONS);
    this.authorizer.countFound(access, patterns, []);
    const named = (body.permits ?? []).map(({ namespace: ns, permit: name }) => ({ ns, name }));
    const granted = named.filter(({ ns }) => matchesPattern(ns, patterns));
    const request = { patterns, agents: body.agents ?? undefined, permits: granted };
    const { due, permits, failures } = await this.engine.pools.work(request, readOptions(access, {}));
    const states = new Map(granted.map((permit, at) => [permit, permits[at]]));
    return {
      due,
      permits: named.map((permit) => viewOf(states.get(permit))),
      unreachable_groups: [...failures.keys()],
    };
  }

  @Route('POST /v1/:ns/runs-permits', {
    capability: 'LEASE',
    metric: 'run_permit',
    body: PermitDto,
    query: NoParameters,
    summary: 'Create a permit and a token for a worker that serves only this namespace',
    response: PermitView,
    errors: ['not_found', 'conflict', 'not_ready'],
  })
  async grant(request: HttpRequest<PermitDto>, reply: FastifyReply): Promise<PermitView> {
    const { access, body } = request;
    const { ns, capability } = access;
    if (!capability)
      throw new StateError(
        'invalid_request',
        'A permit is part of a token, and this server has none. Set CAP_KEY_ACTIVE.',
      );
    if (capability.token.permit)
      throw new StateError(
        'operation_denied',
        'The token already has a permit. Use the token from which it was derived.',
      );
    this.authorizer.requireOperations(access, WORKER_OPERATIONS);
    const permit = randomBytes(16).toString('hex');
    // Tokens expire in real time.
    const nowSeconds = Math.floor(
      (this.engine.time.nowMs() - (this.engine.testClock?.skippedMs ?? 0)) / 1_000,
    );
    const ttl = Math.max(1, Math.min(body.ttl, Math.floor(capability.expiresAtSeconds) - nowSeconds));
    const restriction = { ns: [ns, ...(body.grants ?? [])], exp: nowSeconds + ttl, permit: [ns, permit] };
    const token = derived(splitToken(await derivableToken(request, this.store)), restriction);
    const action = { type: 'permit', permit, ttlMs: ttl * 1_000 } as const;
    await this.writes.commit(request, reply, { kind: 'runs', ns, action });
    reply.header('cache-control', 'no-store');
    return { permit, token, expires_at: formatTime(restriction.exp * 1_000) };
  }

  @Route('DELETE /v1/:ns/runs-permits/:name', {
    capability: 'LEASE',
    metric: 'run_permit_end',
    query: NoParameters,
    summary: 'End a permit. Once its worker has no running run, it loses its idle ones',
    path: [{ name: 'name', description: 'The name of the permit', example: EXAMPLE_PERMIT }],
    response: EndedPermitView,
    errors: ['not_ready'],
  })
  async end(request: HttpRequest, reply: FastifyReply): Promise<EndedPermitView> {
    const { access } = request;
    const permit = pathParameter(request.params, 'name');
    if (!PERMIT_NAME.test(permit)) throw invalidField('name', 'must be the name of a permit');
    this.authorizer.requireOperations(access, WORKER_OPERATIONS);
    const action = { type: 'end_permit', permit } as const;
    const command = { kind: 'runs', ns: access.ns, action, provenance: provenanceOf(request) } as const;
    const [result] = (await this.writes.commit(request, reply, command)).results;
    return { has_runs: result?.kind === 'removed' && result.hasMore };
  }
}

/** A namespace that the token has lost is served elsewhere, if at all. */
function viewOf(permit: PermitState = { state: 'elsewhere' }): PermitStateView {
  return permit.state === 'valid'
    ? { state: 'valid', claim_seq: permit.claimSeq, running: permit.running }
    : permit;
}
