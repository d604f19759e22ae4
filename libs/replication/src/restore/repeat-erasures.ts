import { encodeCommand } from '#codec';
import {
  type Command,
  type CommandOutcome,
  type ErasureCommand,
  type GroupId,
  type LogIndex,
  META_GROUP,
  type RemovalCommand,
} from '#contracts';
import {
  ApplyBatch,
  type Digest,
  nextRemoval,
  owesAnyRepair,
  readApplied,
  readNamespace,
  readOwnership,
  type StateReader,
} from '#state-machine';
import { Directory } from '../cluster/directory';
import { STEP } from '../features/erasure/erasure-steps';
import type { StateStore } from '../ports';

/** An erasure or a removal that was requested after the restored moment. */
export interface RequestedErasure {
  readonly command: ErasureCommand | RemovalCommand;
  readonly tsMs: number;
  /** Set if another request had used its idempotency key. */
  readonly wasRefused?: true;
}

export interface RepeatedErasure extends RequestedErasure {
  /**
   * Only `repeated` has changed anything. `refused`: the cluster had not accepted it. `moving` and `unavailable`: the namespace
   * is between two groups, or its group was not restored.
   */
  readonly result: 'repeated' | 'refused' | 'moving' | 'unavailable';
}

/**
 * Repeats requests in the restored states, so that no client can read their data. The node then rewrites its files, and
 * stores the receipts.
 */
export function repeatErasures(
  stores: ReadonlyMap<GroupId, StateStore>,
  requests: readonly RequestedErasure[],
  on: { readonly homeGroups: number; readonly digest: Digest; readonly timeMs: number },
): readonly RepeatedErasure[] {
  const directory = new Directory([], on.homeGroups);
  directory.refresh(stores.get(META_GROUP) as StateReader);
  return requests.flatMap((request): RepeatedErasure[] => {
    const { command, tsMs } = request;
    if (request.wasRefused) return [{ ...request, result: 'refused' }];
    const document = directory.namespaces.get(command.ns);
    const store = stores.get(directory.groupOf(command.ns));
    if (store === undefined) return [{ ...request, result: 'unavailable' }];
    // Until its freeze, a move copies the effects of an erasure like those of any write.
    const isServed = (readOwnership(store, command.ns)?.state ?? 'owned') === 'owned';
    const isBlocked = command.kind === 'removal' ? document?.movingTo !== undefined : !isServed;
    if (isBlocked) return [{ ...request, result: 'moving' }];
    // It is from a group that ends earlier than this one, and the name may have a new tenant.
    const { lastTsMs } = readApplied(store);
    if (tsMs < lastTsMs) return [];
    // The restore may be meant to escape a time in which the clock was ahead.
    const atMs = Math.max(lastTsMs, Math.min(tsMs, on.timeMs));
    const hasSettings = document?.dropped === false || undefined;
    const outcome =
      command.kind === 'removal'
        ? apply(store, { ...command, hasSettings }, on.digest)
        : erase(store, command, atMs, on.digest);
    if (outcome?.kind === 'rejected') return [{ ...request, result: 'refused' }];
    // The retry of an earlier request.
    return outcome?.replayed ? [] : [{ ...request, result: 'repeated' }];
  });
}

/** Takes all steps that remove rows, as the leader would. Returns `undefined` if the namespace has none. */
function erase(
  store: StateStore,
  command: ErasureCommand,
  tsMs: number,
  digest: Digest,
): CommandOutcome | undefined {
  const { ns } = command;
  const namespace = readNamespace(store, ns);
  // A removal in progress has already hidden all rows.
  if (namespace === undefined || namespace.removalId !== undefined) return undefined;
  const { number } = namespace;
  // Its own time decides whether an earlier use of its idempotency key has expired.
  const outcome = apply(store, command, digest, tsMs);
  if (outcome.kind === 'rejected' && outcome.code === 'rate_limited')
    throw new Error(`the erasure in ${ns} can't be repeated: ${outcome.detail}`);
  for (let next = nextRemoval(store, number); next !== undefined; next = nextRemoval(store, number)) {
    const step: Command = owesAnyRepair(store, number)
      ? { kind: 'expire', limit: STEP.limit, servedOnly: true }
      : { kind: 'erasureStep', ns, id: next.erasure.id, ...STEP, report: { givenUp: [] } };
    const result = apply(store, step, digest);
    if (result.kind === 'rejected')
      throw new Error(`the erasure in ${ns} can't be repeated: ${result.detail}`);
  }
  return outcome;
}

/** By default, the command gets the time of the state. */
function apply(store: StateStore, command: Command, digest: Digest, tsMs?: number): CommandOutcome {
  const { appliedIndex, appliedTerm, lastTsMs } = readApplied(store);
  const batch = new ApplyBatch(store, digest);
  const { outcome } = batch.apply(
    (appliedIndex + 1) as LogIndex,
    appliedTerm,
    encodeCommand(command, tsMs ?? lastTsMs),
  );
  store.write(batch.finish());
  return outcome;
}
