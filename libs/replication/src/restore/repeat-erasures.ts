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
}

export interface RepeatedErasure extends RequestedErasure {
  /** `moving` and `unavailable`: the namespace is between two groups, or its group was not restored. Nothing was changed. */
  readonly result: 'repeated' | 'moving' | 'unavailable';
}

/**
 * Repeats requests in the restored states, so that no client can read their data. The node then rewrites its files, and
 * stores the receipts.
 */
export function repeatErasures(
  stores: ReadonlyMap<GroupId, StateStore>,
  requests: readonly RequestedErasure[],
  on: { readonly homeGroups: number; readonly digest: Digest },
): readonly RepeatedErasure[] {
  const directory = new Directory([], on.homeGroups);
  directory.refresh(stores.get(META_GROUP) as StateReader);
  return requests.flatMap((request): RepeatedErasure[] => {
    const { command, tsMs } = request;
    const document = directory.namespaces.get(command.ns);
    const store = stores.get(directory.groupOf(command.ns));
    if (store === undefined) return [{ ...request, result: 'unavailable' }];
    // Until its freeze, a move copies the effects of an erasure like those of any write.
    const isServed = (readOwnership(store, command.ns)?.state ?? 'owned') === 'owned';
    const isBlocked = command.kind === 'removal' ? document?.movingTo !== undefined : !isServed;
    if (isBlocked) return [{ ...request, result: 'moving' }];
    // It is from a group that ends earlier than this one, and the name may have a new tenant.
    if (tsMs < readApplied(store).lastTsMs) return [];
    const hasSettings = document?.dropped === false || undefined;
    if (command.kind === 'removal') apply(store, { ...command, hasSettings }, on.digest);
    else erase(store, command, on.digest);
    return [{ ...request, result: 'repeated' }];
  });
}

/** Takes all steps that remove rows, as the leader would. */
function erase(store: StateStore, command: ErasureCommand, digest: Digest): void {
  const { ns } = command;
  const namespace = readNamespace(store, ns);
  // A removal in progress has already hidden all rows.
  if (namespace === undefined || namespace.removalId !== undefined) return;
  const { number } = namespace;
  const outcome = apply(store, command, digest);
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
}

/** The command gets the time of the state, so that nothing else expires. */
function apply(store: StateStore, command: Command, digest: Digest): CommandOutcome {
  const { appliedIndex, appliedTerm, lastTsMs } = readApplied(store);
  const batch = new ApplyBatch(store, digest);
  const { outcome } = batch.apply(
    (appliedIndex + 1) as LogIndex,
    appliedTerm,
    encodeCommand(command, lastTsMs),
  );
  store.write(batch.finish());
  return outcome;
}
