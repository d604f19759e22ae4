import { setTimeout } from 'node:timers/promises';
import { Inject, Injectable } from '@nestjs/common';
import { encodeClaimRequest } from '#codec';
import {
  type ClaimRequest,
  type ClientCommand,
  type CommitSeq,
  matchesPattern,
  type NamespacePattern,
  type OperationResult,
  StateError,
  TENANCY_KEY,
  type WorkerSettings,
} from '#contracts';
import type { Engine, PoolClaimed } from '#replication';
import { mayMatchRuns, StoredRun } from '#state-machine';
import { Authorizer, type Needs, permittedWaitMs } from '../../auth';
import { SERVER_CONFIG, type ServerConfig } from '../../config';
import { invalidField } from '../../http/errors';
import type { ApiReply, ApiRequest } from '../../pipeline';
import { ENGINE } from '../../replication';
import { liveFilter } from '../query/live-filter';
import { ALL_CONDITIONS, refuseConditions } from '../requests/conditions';
import { NULL_CONDITION } from '../requests/fields';
import { idempotencyKeyOf } from '../requests/idempotency-key';
import { provenanceOf } from '../requests/provenance';
import { WaitingRequests } from '../requests/waiting-requests';
import { sendClaimed } from '../responses/responses';
import { type Done, doneOf, writeOptions } from '../writes/engine-writes';
import type { ClaimDto } from './claim.dto';

/** After a longer delay, for example of a frozen node, the client may have got the leases through a retry elsewhere. */
const RELEASE_WITHIN_MS = 1_000;
/** The claim of a pool's worker gets no error for a namespace above its rate limit. It ends empty after this time. */
const RATE_LIMITED_MS = 250;

type ClaimFields = Omit<ClaimDto, 'filter' | 'fair'>;
type ClaimTerms = Pick<ClaimRequest, 'waitMs' | 'owner' | 'runs'>;

const CLAIM_OPERATIONS = ['LEASE', 'GET'] as const;
const WORKER_NEEDS = { operations: [...CLAIM_OPERATIONS, 'PUT'] } as const;

/** Converts claims for the engine, and limits how many of them wait. */
@Injectable()
export class ClaimsService {
  private readonly waiting: WaitingRequests;

  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    @Inject(SERVER_CONFIG) config: ServerConfig,
    private readonly authorizer: Authorizer,
  ) {
    this.waiting = new WaitingRequests(config, 'claims', 'claim with wait_seconds=0');
  }

  async claim(request: ApiRequest<ClaimDto>, reply: ApiReply): Promise<void> {
    const { access, body } = request;
    if (body.filter === null) throw invalidField('filter', NULL_CONDITION);
    const filter = liveFilter(access.ns, body.filter ?? {});
    if (mayMatchRuns(filter)) this.authorizer.authorizeRunsWrite(access);
    const done = await this.take(request, reply, { filter, isFair: body.fair || undefined });
    if (done) sendClaimed(reply, done.results, done.commitSeq);
  }

  /** Waits for objects, and leases them. Returns `undefined` if the client has disconnected. */
  async take(
    request: ApiRequest<ClaimFields>,
    reply: ApiReply,
    { filter, isFair, runs }: Pick<ClaimRequest, 'filter' | 'isFair' | 'runs'>,
  ): Promise<Done | undefined> {
    const claim = { ns: request.access.ns, filter, ...termsOf(request), isFair, runs };
    const { ns, capability } = request.access;
    if (capability?.operations.has('GET') === false) {
      throw new StateError(
        'operation_denied',
        `A claim returns objects, but the token does not grant the operation GET on the namespace ${ns}. Use a token whose ops claim contains it.`,
      );
    }
    const needs = runs ? WORKER_NEEDS : { operations: CLAIM_OPERATIONS, writesRuns: mayMatchRuns(filter) };
    return this.forClient(
      request,
      { needs, claim },
      {
        take: (signal) => this.request(request, reply, claim, signal),
        giveBack: (done) => this.release(claim, done.replayed ? [] : done.results),
      },
    );
  }

  /** Like {@link take}, for the runs of all namespaces that match the request's pattern. */
  async takeAcross(
    request: ApiRequest<ClaimFields>,
    reply: ApiReply,
    { filter, runs }: Pick<ClaimRequest, 'filter'> & { readonly runs: WorkerSettings },
  ): Promise<PoolClaimed | undefined> {
    const patterns = this.authorizer.namespacesOf(request.access, WORKER_NEEDS.operations);
    const { capability } = request.access;
    const permit = capability?.token.permit;
    if (permit) return this.takePermitted(request, reply, { ns: permit.ns, filter, runs }, patterns);
    const claim = {
      patterns,
      filter,
      ...termsOf(request),
      isFair: true,
      runs,
      provenance: provenanceOf(request),
      tokenOwner: capability?.owner,
    };
    const allowanceOf = (ns: string): number => this.authorizer.allowanceOf(ns);
    const needs = { ...WORKER_NEEDS, patterns };
    return this.forClient(
      request,
      { needs, claim },
      {
        take: (signal) =>
          this.engine.pools.claim({ ...claim, allowanceOf }, { ...writeOptions(request.access), signal }),
        giveBack: ({ claims }) =>
          Promise.all(claims.map(({ ns, outcome }) => this.release({ ...claim, ns }, outcome.results))),
      },
    );
  }

  /** A worker with a permit serves one namespace, so it takes no place among the pools. */
  private async takePermitted(
    request: ApiRequest<ClaimFields>,
    reply: ApiReply,
    { ns, filter, runs }: Pick<ClaimRequest, 'ns' | 'filter' | 'runs'>,
    patterns: readonly NamespacePattern[],
  ): Promise<PoolClaimed | undefined> {
    if (!matchesPattern(ns, patterns))
      throw new StateError(
        'namespace_denied',
        `The token can claim only the runs of ${ns}. Give the worker a pattern that matches it.`,
      );
    this.authorizer.checkRegionPin(ns, 'LEASE');
    const terms = termsOf(request);
    const limit = Math.min(terms.limit, Math.ceil(this.authorizer.allowanceOf(ns)));
    if (limit === 0) return setTimeout(Math.min(terms.waitMs, RATE_LIMITED_MS), { claims: [] });
    const claim = { ns, filter, ...terms, limit, isFair: true, runs };
    const outcome = await this.forClient(
      request,
      { needs: { ...WORKER_NEEDS, patterns }, claim },
      {
        take: (signal) => this.request(request, reply, claim, signal),
        giveBack: (done) => this.release(claim, done.replayed ? [] : done.results),
      },
    );
    return outcome && { claims: outcome.results.length > 0 ? [{ ns, outcome }] : [] };
  }

  /** Ends the wait of a claim, and gives its objects back, if the client disconnects or loses a permission. */
  private async forClient<Claimed>(
    request: ApiRequest,
    { needs, claim: { waitMs, owner, runs } }: { readonly needs: Needs; readonly claim: ClaimTerms },
    claim: { take(signal: AbortSignal): Promise<Claimed>; giveBack(claimed: Claimed): Promise<unknown> },
  ): Promise<Claimed | undefined> {
    const revoked = waitMs > 0 ? this.authorizer.whileAuthorized(request, needs) : undefined;
    const leave = waitMs > 0 ? this.waiting.enter(request.access.capability?.owner) : undefined;
    const ended = new AbortController();
    // Without a reason, each claim would create an error with a stack trace.
    const end = (): void => ended.abort('ended');
    request.bodySource.whenDropped(end);
    revoked?.addEventListener('abort', end);
    const patterns = needs.patterns ?? [{ text: request.access.ns, isPrefix: false }];
    const endClaim = runs && this.engine.testClock?.workers.claimBegan({ patterns, owner, waitMs, runs });
    try {
      const claimed = await claim.take(ended.signal);
      if (!ended.signal.aborted) return claimed;
      await claim.giveBack(claimed);
      revoked?.throwIfAborted();
      return undefined;
    } finally {
      leave?.();
      endClaim?.(ended.signal.aborted);
    }
  }

  /** Claims objects; the results are empty if there was none. `signal` ends a wait for objects. */
  private async request(
    request: ApiRequest,
    reply: ApiReply,
    claim: ClaimRequest,
    signal: AbortSignal,
  ): Promise<Done> {
    // A retry may reach a node of 0.3, which ignores the listener.
    const runs = claim.runs && { ...claim.runs, listener: undefined };
    const idempotency = idempotencyKeyOf(request.headers, () =>
      encodeClaimRequest({ ...claim, runs, waitMs: 0 }),
    );
    const endMs = performance.now() + claim.waitMs;
    const outcome = await this.engine.claim(
      { ...claim, idempotency, provenance: provenanceOf(request) },
      { ...writeOptions(request.access), signal },
    );
    if (outcome.kind !== 'rejected' || outcome.code !== 'fence_stale') return doneOf(reply, outcome);
    // Its permit has ended. An error would end the worker, which must first finish its runs.
    await setTimeout(Math.max(0, endMs - performance.now()), undefined, { signal, ref: false }).catch(
      () => undefined,
    );
    return { kind: 'done', commitSeq: 0 as CommitSeq, results: [] };
  }

  /** Releases objects that were claimed for a client that disconnected or lost its permission in the meantime. */
  private async release(
    { ns, ttlMs, runs }: ClaimRequest,
    results: readonly OperationResult[],
  ): Promise<void> {
    for (const [at, result] of results.entries()) {
      if (result.kind !== 'lease' || result.lease.key === TENANCY_KEY) continue;
      const { key, owner, token, expiresAtMs } = result.lease;
      if (this.engine.time.nowMs() > expiresAtMs - ttlMs + RELEASE_WITHIN_MS) return;
      const object = results[at - 1];
      const run = runs && object?.kind === 'object' ? StoredRun.parse(object.json) : undefined;
      const command: ClientCommand = run
        ? { kind: 'runs', ns, action: { type: 'withdraw', id: run.id, token } }
        : { kind: 'lease', action: 'release', ns, key, owner, token };
      // If this fails, the lease expires on its own.
      await this.engine.write(command, writeOptions({ ns })).catch(() => undefined);
    }
  }
}

function termsOf({
  access,
  body,
  headers,
}: ApiRequest<ClaimFields>): Pick<ClaimRequest, 'owner' | 'ttlMs' | 'limit' | 'waitMs'> {
  refuseConditions(headers, ALL_CONDITIONS, 'does not apply to claims');
  return {
    owner: body.owner,
    ttlMs: body.ttl * 1_000,
    limit: body.limit ?? 1,
    waitMs: permittedWaitMs(access, (body.wait_seconds ?? 0) * 1_000),
  };
}
