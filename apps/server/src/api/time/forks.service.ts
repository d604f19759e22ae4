import { randomUUID } from 'node:crypto';
import { Inject, Injectable } from '@nestjs/common';
import type { FastifyReply, FastifyRequest } from 'fastify';
import {
  type CopiedTotals,
  type ErrorCode,
  type ForkSource,
  type ForkStep,
  type NamespaceOrigin,
  type OperationResult,
  StateError,
  type WriteCommand,
} from '#contracts';
import { type Engine, exceededResource, quotaExceeded } from '#replication';
import { NO_USAGE } from '#state-machine';
import { accessOf, Authorizer, type CapabilityOperation } from '../../auth';
import { SERVER_CONFIG, type ServerConfig } from '../../config';
import { invalidField } from '../../http/errors';
import { ENGINE } from '../../replication';
import { fenceOf, refuseConditions } from '../requests/conditions';
import { idempotencyKeyOf } from '../requests/idempotency-key';
import { momentOf } from '../requests/parameters';
import { provenanceOf } from '../requests/provenance';
import { refuseParameters } from '../requests/validation';
import { rejection } from '../responses/responses';
import { type Done, EngineWrites, WRITE_TIMEOUT } from '../writes/engine-writes';
import { CopyQueue } from './copy-queue';
import { type ForkKeys, forkKeys } from './fork-keys';
import { inheritedSettings } from './inherited-settings';
import { type MergeRequest, type PlannedMerge, planMerge } from './merge-plan';
import { PastReads } from './past-reads';
import type { ForkDto, MergeDto, MergeView } from './time.dto';

interface Exchange {
  readonly request: FastifyRequest;
  readonly reply: FastifyReply;
}

/** Attempts of a step of a fork while a leader changes, and of a merge while clients write the same objects. */
const ATTEMPTS = 4;
const TRANSIENT: ReadonlySet<ErrorCode> = new Set(['timeout', 'no_leader']);

/** Creates and merges forks. The two namespaces may be in different groups; see docs/adr/0110-forks.md. */
@Injectable()
export class ForksService {
  private readonly queue = new CopyQueue();
  private readonly reads: PastReads;

  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    @Inject(SERVER_CONFIG) private readonly config: ServerConfig,
    private readonly authorizer: Authorizer,
    private readonly writes: EngineWrites,
  ) {
    this.reads = new PastReads(engine);
  }

  async fork(body: ForkDto, { request, reply }: Exchange): Promise<NamespaceOrigin> {
    const { ns } = accessOf(request);
    const { to } = body;
    const moment = momentOf(body);
    refuseParameters(request);
    refuseConditions(
      request.headers,
      ['if-match', 'if-none-match', 'if-resource', 'if-fence'],
      'does not apply to a fork',
    );
    if (to === ns) throw invalidField('to', 'must differ from the namespace in the path');
    this.authorize(request, 'PUT', to);
    const keys = forkKeys(request, to, moment);
    return this.inTurn(request, async () => {
      const target = await this.reads.timeline(to);
      const isRetry = target.origin !== undefined && keys.isRetryOf(target.origin);
      const first = isRetry ? target.origin : await this.record(ns, keys);
      if (first) {
        reply.header('idempotency-replayed', 'true');
        return first;
      }
      if (!target.isEmpty)
        throw new StateError(
          'namespace_not_empty',
          'The target has objects, streams, leases or erasures. Choose another name, or delete its data.',
        );
      // The fork replaces the history of an emptied namespace.
      if (target.newest.seq > 0) this.authorize(request, 'DELETE', to);
      const { seq } = (await this.reads.timeline(ns, moment)).at;
      await this.record(ns, keys, 'key');
      const origin = await this.copy({ ns, seq }, to, {
        request: keys.request,
        replacedSeq: target.newest.seq,
      });
      // The fork is complete. Without this record, its target recognizes a retry.
      await this.record(ns, keys, origin).catch((error: unknown) => {
        if (!(error instanceof StateError)) throw error;
      });
      return origin;
    });
  }

  /** Returns the result that the origin has recorded for a key. Throws if the key belongs to another request. */
  private async record(
    ns: string,
    { idempotency }: ForkKeys,
    stores?: 'key' | NamespaceOrigin,
  ): Promise<NamespaceOrigin | undefined> {
    const [result] = idempotency ? await this.step(ns, { action: 'key', stores, ...idempotency }) : [];
    return result?.kind === 'forked' ? result.origin : undefined;
  }

  private async copy(
    source: ForkSource,
    to: string,
    finish: { readonly request: string; readonly replacedSeq: number },
  ): Promise<NamespaceOrigin> {
    const { namespaces } = this.engine;
    const configured = await namespaces.get(source.ns);
    if (configured) {
      const settings = inheritedSettings(
        configured.settings,
        (await namespaces.get(to))?.settings,
        this.config,
      );
      await namespaces.inherit(to, { ...configured, settings });
    }
    await this.refuseLeavingPin(source.ns, to);
    // Before the first read, so that the receipt of a concurrent erasure names the fork.
    await this.step(source.ns, { action: 'link', fork: to });
    const id = randomUUID();
    const indexes = namespaces.settings(to)?.indexes ?? [];
    const { number } = resultOf('draft', await this.step(to, { action: 'begin', id, source, indexes }));
    const draft = { number, id };
    let cursor: string | undefined;
    let piece = 0;
    do {
      const page = await retried(() => this.reads.read({ kind: 'copy', cursor, ...source }, 'page'));
      // An operator may pin the origin during the copy.
      if (namespaces.settings(source.ns)?.regions?.join() !== configured?.settings.regions?.join())
        throw new StateError('not_ready', 'The region pin of the namespace has changed; try again.');
      const added = await this.step(to, { action: 'add', draft, piece: piece++ }, page.objects);
      this.refuseOverQuota(to, resultOf('draft', added).copied);
      cursor = page.nextCursor;
    } while (cursor !== undefined);
    const last = { action: 'finish', draft, keepsRecords: true, ...finish } as const;
    return resultOf('forked', await this.step(to, last)).origin;
  }

  private async step(
    ns: string,
    step: ForkStep,
    entries: readonly Uint8Array[] = [],
  ): Promise<readonly OperationResult[]> {
    const outcome = await retried(() =>
      this.engine.write({ kind: 'fork', ns, step, entries }, WRITE_TIMEOUT),
    );
    if (outcome.kind === 'rejected') throw rejection(outcome);
    return outcome.results;
  }

  async merge({ from, on_conflict }: MergeDto, exchange: Exchange): Promise<MergeView> {
    const { request } = exchange;
    const { ns, bodyLimitBytes } = accessOf(request);
    const onConflict = on_conflict ?? 'fail';
    refuseParameters(request);
    refuseConditions(request.headers, ['if-match', 'if-none-match'], 'does not apply to several objects');
    // Conflicts reveal objects of both namespaces.
    this.authorize(request, 'GET', from);
    this.authorize(request, 'GET', ns);
    return this.inTurn(request, async () => {
      for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
        let refusal: StateError | undefined;
        const plan = await this.plan(request, { ns, from, onConflict, bodyLimitBytes }).catch(
          (error: unknown) => {
            const hasKey = request.headers['idempotency-key'] !== undefined;
            if (!hasKey || !(error instanceof StateError) || TRANSIENT.has(error.code)) throw error;
            // The first attempt may have succeeded before the namespaces changed again.
            refusal = error;
            return replayOnly(ns);
          },
        );
        const { commitSeq, results } = await this.commitMerge(
          exchange,
          { ns, ...plan },
          `merge ${from} ${onConflict}`,
        );
        if (results.length > 0) return { commit_seq: commitSeq, ...resultOf('merged', results).counts };
        if (refusal) throw refusal;
      }
      throw new StateError('overloaded', 'Other clients keep writing the objects of this merge; try again.');
    });
  }

  private async plan(request: FastifyRequest, merge: MergeRequest): Promise<PlannedMerge> {
    await this.refuseLeavingPin(merge.from, merge.ns);
    const plan = await planMerge(this.reads, merge);
    // A time to live eventually deletes the object that it replaces.
    const deletes = plan.operations.some(
      (one) => one.op !== 'put' || (one.ttlSeconds !== undefined && !one.ifNoneMatch),
    );
    if (deletes) this.authorize(request, 'DELETE', merge.ns);
    return plan;
  }

  /** Data of a pinned namespace may only reach a namespace that is already stored within the same regions. */
  private async refuseLeavingPin(from: string, to: string): Promise<void> {
    const allowed = (await this.engine.namespaces.get(from))?.settings.regions;
    if (allowed === undefined) return;
    const target = await this.engine.namespaces.get(to);
    if (target?.settings.regions?.every((region) => allowed.includes(region)) !== true) {
      const detail = `${from} is pinned to regions, and ${to} may be stored elsewhere. Ask an operator to pin both alike.`;
      throw new StateError('region_not_allowed', detail, { allowed_regions: allowed });
    }
    if (target.movingTo !== undefined)
      throw new StateError('not_ready', `${to} is being moved; try again shortly.`);
  }

  private refuseOverQuota(ns: string, copied: CopiedTotals): void {
    const quota = { ...this.config.defaultQuota, ...this.engine.namespaces.settings(ns)?.quota };
    const resource = exceededResource(quota, NO_USAGE, copied);
    if (resource !== undefined) throw quotaExceeded(quota, resource);
  }

  private authorize(request: FastifyRequest, operation: CapabilityOperation, ns: string): void {
    this.authorizer.authorizeNamespace(ns, { ...accessOf(request), operation });
  }

  private inTurn<Result>(request: FastifyRequest, copy: () => Promise<Result>): Promise<Result> {
    const { ns, capability } = accessOf(request);
    return this.queue.run(capability?.owner ?? ns, copy);
  }

  /** Applies the changes of a fork. The results are empty if another write came first. */
  private async commitMerge(
    { request, reply }: { readonly request: FastifyRequest; readonly reply: FastifyReply },
    planned: Pick<WriteCommand, 'ns' | 'operations' | 'merge'>,
    requested: string,
  ): Promise<Done> {
    const outcome = await this.writes.commit(reply, {
      kind: 'write',
      idempotency: idempotencyKeyOf(request.headers, () => Buffer.from(requested)),
      fence: fenceOf(request.headers),
      provenance: provenanceOf(request),
      ...planned,
    });
    return outcome;
  }
}

/** No namespace is its own fork, so this merge has no effect. It only returns the result in its idempotency record. */
function replayOnly(ns: string): PlannedMerge {
  const counts = { added: 0, changed: 0, removed: 0, conflicts: 0 };
  return { operations: [], merge: { link: { ns, mergedSeq: 0 }, seq: 0, counts } };
}

async function retried<Result>(run: () => Promise<Result>): Promise<Result> {
  let timeout: StateError | undefined;
  for (let attempt = 1; ; attempt++) {
    try {
      return await run();
    } catch (error) {
      if (!(error instanceof StateError)) throw error;
      // After a timeout the outcome stays unknown, even if a later attempt is refused.
      if (error.code === 'timeout') timeout = error;
      if (attempt === ATTEMPTS || !TRANSIENT.has(error.code)) throw timeout ?? error;
    }
  }
}

function resultOf<Kind extends OperationResult['kind']>(
  kind: Kind,
  [result]: readonly OperationResult[],
): Extract<OperationResult, { kind: Kind }> {
  if (result?.kind !== kind) throw new Error(`expected ${kind} from the engine, got ${result?.kind}`);
  return result as Extract<OperationResult, { kind: Kind }>;
}
