import {
  type CopiedTotals,
  type DraftName,
  type ForkSource,
  type ForkStep,
  type NamespaceOrigin,
  type OperationResult,
  StateError,
} from '#contracts';
import { type Digest, entryExpires, NO_USAGE } from '#state-machine';
import type { Random } from '../../ports';
import { FORK_RECORDS_LEVEL } from '../../protocol/levels';
import type { NamespaceOperations } from '../namespaces/namespace-operations';
import { exceededResource, quotaExceeded } from '../quotas/quota';
import type { RemovalOperations } from '../removals/removals';
import { type ExpiringDataOptions, refuseTimeGap } from './expiring-data';
import { type ForkKeys, forkKeys, randomId } from './fork-keys';
import { alignForkedRuns } from './forked-runs';
import type { Forked, ForkRequest, StepTimeout } from './fork-operations';
import { type DefaultSettings, inheritedSettings } from './inherited-settings';
import { PastReads } from './past-reads';
import { refuseLeavingPin } from './pinned-data';
import type { Router } from '../../cluster/router';
import { unlessRejected } from '../../errors';

export interface ForksOptions extends DefaultSettings, ExpiringDataOptions {
  readonly router: Pick<Router, 'commandLevel' | 'read' | 'write'>;
  readonly namespaces: NamespaceOperations;
  readonly removals: Pick<RemovalOperations, 'storedReceipt'>;
  readonly random: Random;
  readonly digest: Digest;
}

interface DraftContent {
  readonly source: ForkSource;
  readonly to: string;
  /** The region pin of the source when the fork began. */
  readonly regions: readonly string[] | undefined;
}

/** Attempts of a step while a leader changes. */
const ATTEMPTS = 4;

/** Builds a fork as a draft in the group of its target, and then names it; see docs/adr/0110-forks.md. */
export class ForkBuilder {
  private readonly reads: PastReads;

  constructor(
    private readonly options: ForksOptions,
    private readonly timeout: StepTimeout,
  ) {
    this.reads = new PastReads(options.router, { consistency: { kind: 'linearizable' }, ...timeout });
  }

  async build(request: ForkRequest): Promise<Forked> {
    const { ns, to, at } = request;
    const keys = forkKeys(request, this.options);
    const target = await this.reads.timeline(to);
    const isRetry = target.origin !== undefined && keys.isRetryOf(target.origin);
    const first = isRetry ? target.origin : await this.record(ns, keys);
    if (first) return { origin: first, isReplayed: true };
    if (!target.isEmpty)
      throw new StateError(
        'namespace_not_empty',
        'The target has objects, streams or leases. Choose another name, or delete its data.',
      );
    // The fork replaces the history of an emptied namespace.
    if (target.newest.seq > 0) request.authorizeDeletion(to);
    // Any client could have written the runs of an origin that is not protected.
    if (this.options.namespaces.settings(ns)?.runs === undefined) request.authorizeRuns?.(to);
    const timeline = await this.reads.timeline(ns, at);
    this.refuseRemovedData(timeline.origin?.source, to);
    const { seq } = timeline.at;
    await this.record(ns, keys, 'key');
    const origin = await this.copy({ ns, seq }, to, {
      request: keys.request,
      replacedSeq: target.newest.seq,
    });
    // The fork is complete. Without this record, its target recognizes a retry.
    await this.record(ns, keys, origin).catch(ignoreStateError);
    // If this fails, the next claim of each run does it.
    if (origin.copied.streams > 0)
      await alignForkedRuns(this.options.router, to, this.timeout).catch(ignoreStateError);
    return { origin, isReplayed: false };
  }

  /** A removal leaves no row in its group, so only its receipt shows that an earlier copy has erased data. */
  private refuseRemovedData(copied: ForkSource | undefined, to: string): void {
    const removal = copied?.ns === to ? this.options.removals.storedReceipt(to) : undefined;
    if (copied === undefined || removal === undefined || copied.seq >= removal.id) return;
    throw new StateError(
      'conflict',
      'The origin is a copy of the target from before its removal, and would restore erased data. Choose another name.',
    );
  }

  /** Returns the result that the origin has recorded for a key. Throws if the key belongs to another request. */
  private async record(
    ns: string,
    { idempotency }: ForkKeys,
    stores?: 'key' | NamespaceOrigin,
  ): Promise<NamespaceOrigin | undefined> {
    // Until every node supports these records, only its target recognizes the retry of a fork.
    if (!idempotency || this.options.router.commandLevel < FORK_RECORDS_LEVEL) return undefined;
    const [result] = await this.step(ns, { action: 'key', stores, ...idempotency });
    return result?.kind === 'forked' ? result.origin : undefined;
  }

  private async copy(
    source: ForkSource,
    to: string,
    finish: { readonly request: string; readonly replacedSeq: number },
  ): Promise<NamespaceOrigin> {
    const { namespaces } = this.options;
    const origin = await namespaces.describe(source.ns);
    if (origin.effective) {
      const target = await namespaces.describe(to);
      // The origin's pin may narrow the one that the target has from a pattern.
      const current = target.effective && { ...target.effective, regions: target.settings.regions };
      const settings = inheritedSettings(origin.effective, current, this.options);
      await namespaces.inherit(to, { ...origin, settings });
    }
    await refuseLeavingPin(namespaces, source.ns, to);
    // Before the first read, so that the receipt of a concurrent erasure names the fork.
    await this.step(source.ns, { action: 'link', fork: to });
    const id = randomId(this.options.random);
    const indexes = namespaces.settings(to)?.indexes ?? [];
    const { number } = resultOf('draft', await this.step(to, { action: 'begin', id, source, indexes }));
    const draft = { number, id };
    try {
      await this.fill(draft, { source, to, regions: origin.effective?.regions });
      const last = { action: 'finish', draft, keepsRecords: true, ...finish } as const;
      let results = await this.step(to, last);
      // The receipts of a replaced target can take several steps.
      while (results[0]?.kind === 'draft') results = await this.step(to, last);
      return resultOf('forked', results).origin;
    } catch (error) {
      // Without a leader, this step would only delay the response.
      if (error instanceof StateError && !isTransient(error)) await this.discard(to, draft);
      throw error;
    }
  }

  private async fill(draft: DraftName, { source, to, regions }: DraftContent): Promise<void> {
    const { namespaces } = this.options;
    let cursor: string | undefined;
    let piece = 0;
    let expires = false;
    do {
      const page = await retried(() => this.reads.read({ kind: 'copy', cursor, ...source }, 'page'));
      // An operator may pin the origin during the copy.
      if (namespaces.settings(source.ns)?.regions?.join() !== regions?.join())
        throw new StateError('not_ready', 'The region pin of the namespace has changed; try again.');
      const added = await this.step(to, { action: 'add', draft, piece: piece++ }, page.objects);
      this.refuseOverQuota(to, resultOf('draft', added).copied);
      expires ||= page.objects.some(entryExpires);
      cursor = page.nextCursor;
    } while (cursor !== undefined);
    if (expires) await refuseTimeGap(this.options, source.ns, to);
  }

  /** Frees the room of a failed fork. If this step fails too, the draft expires after a minute. */
  private async discard(ns: string, draft: DraftName): Promise<void> {
    const step = { action: 'discard', draft } as const;
    await this.options.router
      .write({ kind: 'fork', ns, step, entries: [] }, this.timeout)
      .catch(ignoreStateError);
  }

  private async step(
    ns: string,
    step: ForkStep,
    entries: readonly Uint8Array[] = [],
  ): Promise<readonly OperationResult[]> {
    const outcome = await retried(() =>
      this.options.router.write({ kind: 'fork', ns, step, entries }, this.timeout),
    );
    return unlessRejected(outcome).results;
  }

  private refuseOverQuota(ns: string, copied: CopiedTotals): void {
    const quota = { ...this.options.defaultQuota, ...this.options.namespaces.settings(ns)?.quota };
    const resource = exceededResource(quota, NO_USAGE, copied);
    if (resource !== undefined) throw quotaExceeded(quota, resource);
  }
}

function ignoreStateError(error: unknown): void {
  if (!(error instanceof StateError)) throw error;
}

/** Whether an error only means that a leader is changing. */
export function isTransient({ code }: StateError): boolean {
  return code === 'timeout' || code === 'no_leader';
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
      if (attempt === ATTEMPTS || !isTransient(error)) throw timeout ?? error;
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
