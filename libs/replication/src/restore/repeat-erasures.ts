import { ByteWriter, encodeCommand } from '#codec';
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
  nextRowErasure,
  owesAnyRepair,
  readApplied,
  readNamespace,
  readOwnership,
  type StateReader,
  Table,
  type WriteSet,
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
   * Only `repeated` has changed anything. `refused`: another request had used its idempotency key. `moving` and
   * `unavailable`: the namespace is between two groups, or its group was not restored.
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
        ? apply(store, { ...command, hasSettings }, on.digest).outcome
        : erase(store, command, atMs, on.digest);
    if (outcome?.kind === 'rejected') {
      if (outcome.code === 'idempotency_key_reused') return [{ ...request, result: 'refused' }];
      throw cannotRepeat(command, outcome.detail);
    }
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
  const { outcome } = apply(store, command, digest, tsMs);
  let lastEffect: string | undefined;
  for (let next = nextRowErasure(store, number); next !== undefined; next = nextRowErasure(store, number)) {
    const step: Command = owesAnyRepair(store, number)
      ? { kind: 'expire', limit: STEP.limit, servedOnly: true }
      : { kind: 'erasureStep', ns, id: next.erasure.id, ...STEP, report: { givenUp: [] } };
    const result = apply(store, step, digest);
    if (result.outcome.kind === 'rejected') throw cannotRepeat(command, result.outcome.detail);
    // Steps are deterministic, so one that repeats the previous one would be repeated forever.
    const effect = effectOf(result.writes, digest);
    if (effect === lastEffect) throw cannotRepeat(command, 'its steps make no progress');
    lastEffect = effect;
  }
  return outcome;
}

function cannotRepeat({ kind, ns }: RequestedErasure['command'], reason: string): Error {
  const what = kind === 'removal' ? 'removal of' : 'erasure in';
  return new Error(`the ${what} ${ns} can't be repeated: ${reason}`);
}

/** A digest of the changed rows, without the counters, which every command changes. */
function effectOf({ puts, deletes }: WriteSet, digest: Digest): string {
  const rows = puts.filter(([key]) => key[0] !== Table.counters);
  const writer = new ByteWriter(1_024);
  for (const bytes of [...rows.flat(), ...deletes]) writer.sized(bytes);
  return digest(writer.finish());
}

/** By default, the command gets the time of the state. */
function apply(
  store: StateStore,
  command: Command,
  digest: Digest,
  tsMs?: number,
): { readonly outcome: CommandOutcome; readonly writes: WriteSet } {
  const { appliedIndex, appliedTerm, lastTsMs } = readApplied(store);
  const batch = new ApplyBatch(store, digest);
  const { outcome } = batch.apply(
    (appliedIndex + 1) as LogIndex,
    appliedTerm,
    encodeCommand(command, tsMs ?? lastTsMs),
  );
  const writes = batch.finish();
  store.write(writes);
  return { outcome, writes };
}
