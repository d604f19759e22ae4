import { changesRuns, type CommandOutcome, COPIES_LEVEL, StateError } from '#contracts';
import { refuseTimeGap } from './expiring-data';
import { type ForksOptions, isTransient } from './fork-builder';
import type { MergeRequest, StepTimeout } from './fork-operations';
import { type PlannedMerge, planMerge } from './merge-plan';
import { PastReads } from './past-reads';
import { refuseLeavingPin } from './pinned-data';

/** Attempts of a merge while clients write the same objects. */
const ATTEMPTS = 4;

/** Plans a merge and writes it. Plans again if another write came first: the outcome then has no results. */
export async function merge(
  options: ForksOptions,
  request: MergeRequest,
  timeout: StepTimeout,
): Promise<CommandOutcome> {
  const { ns, idempotency, fence, provenance } = request;
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    let refusal: StateError | undefined;
    const plan = await permittedPlan(options, request, timeout).catch((error: unknown) => {
      if (!idempotency || !(error instanceof StateError) || isTransient(error)) throw error;
      // The first attempt may have succeeded before the namespaces changed again.
      refusal = error;
      return replayOnly(ns);
    });
    const outcome = await options.router.write(
      { kind: 'write', ns, idempotency, fence, provenance, ...plan },
      timeout,
    );
    if (outcome.kind === 'rejected' || outcome.results.length > 0) return outcome;
    if (refusal) throw refusal;
  }
  throw new StateError('overloaded', 'Other clients keep writing the objects of this merge; try again.');
}

async function permittedPlan(
  options: ForksOptions,
  request: MergeRequest,
  timeout: StepTimeout,
): Promise<PlannedMerge> {
  const { router, namespaces } = options;
  await refuseLeavingPin(namespaces, request.from, request.ns);
  const reads = new PastReads(router, { consistency: { kind: 'linearizable' }, ...timeout });
  const { deletes, expires, ...plan } = await planMerge(reads, request, router.commandLevel >= COPIES_LEVEL);
  if (deletes) request.authorizeDeletion(request.ns);
  if (changesRuns({ kind: 'write', ns: request.ns, ...plan })) request.authorizeRuns?.(request.ns);
  if (expires) await refuseTimeGap(options, request.from, request.ns);
  return plan;
}

/** No namespace is its own fork, so this merge has no effect. It only returns the result in its idempotency record. */
function replayOnly(ns: string): PlannedMerge {
  const counts = { added: 0, changed: 0, removed: 0, conflicts: 0 };
  return { operations: [], merge: { link: { ns, mergedSeq: 0 }, seq: 0, counts } };
}
