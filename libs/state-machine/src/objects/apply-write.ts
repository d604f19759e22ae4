import {
  type CommandView,
  decodeUtf8,
  encodeCommand,
  encodeUtf8,
  type OperationView,
  type PutView,
  viewCommand,
} from '#codec';
import type {
  Applied,
  ChangeEvent,
  CommandOutcome,
  CommitSeq,
  ErrorExtras,
  OperationResult,
  PutOperation,
} from '#contracts';
import { type BatchState, type ChangePlace, isIdOfRuns } from '../batch/batch-state';
import { ChangeRow } from '../rows/change-row';
import { HeadRow } from '../rows/head-row';
import { changeKey, headKey } from '../store/keys';
import { heldLease } from '../rows/lease-row';
import type { ObjectRowBuilder } from '../rows/object-row';
import { newPatchEffort } from '../json/apply-json-patch';
import { expiryOf, previousTime, shownTime } from './copied-times';
import { patchObject } from './patch-object';
import { rejected, unchanged } from '../rows/rejection';
import type { Steps } from '../store/steps';

type WriteView = Extract<CommandView, { kind: 'write' }>;

interface WritePlace extends ChangePlace {
  /** The {@link previousTime}, if the write needs it. */
  readonly previousMs: number;
  readonly trigger: string | undefined;
}

/** An operation and the object that it applies to. */
interface Target {
  readonly operation: OperationView;
  readonly key: Uint8Array;
  readonly id: Uint8Array;
  /** The stored head. It may have expired without being removed yet. */
  readonly stored: HeadRow | undefined;
  readonly live: HeadRow | undefined;
  /** The put to store, and the bytes that contain it: the command itself, or the result of a patch. */
  put: PutView | undefined;
  bytes: Uint8Array;
}

/** A put or the result of a patch, whose conditions hold. */
export interface CheckedPut extends Pick<Target, 'bytes' | 'live'> {
  readonly ns: number;
  readonly view: WriteView;
  readonly put: PutView;
}

/** Returns the put to store instead of a client's put of an object of runs, or `undefined` to keep that. */
export type AmendRun = (state: BatchState, put: CheckedPut) => PutOperation | undefined;

export interface WriteContext {
  readonly state: BatchState;
  readonly builder: ObjectRowBuilder;
  readonly tsMs: number;
  readonly amendRun?: AmendRun | undefined;
  /** The trigger whose run has requested a write without a fence of its own. */
  readonly trigger?: string | undefined;
  /** The write is only checked. */
  readonly isDryRun?: true;
}

/** Applies a write. All checks run before the first change, so a rejected write changes nothing. */
export function* applyWrite(view: WriteView, context: WriteContext): Steps<Applied> {
  const { state, builder, tsMs, amendRun, isDryRun } = context;
  if (view.operations.length === 0)
    return rejected('invalid_request', 'a write needs at least one operation');
  if (hasDuplicateId(view)) return rejected('invalid_request', 'duplicate object id in batch');
  const existing = state.namespace(view.ns);
  const number = existing?.number ?? state.counters.nextNamespace;
  const stale = checkFence(state, view, number, tsMs);
  if (stale) return stale;
  const targets: Target[] = [];
  // Loops with indexes, because V8 doesn't optimize iterators away in a generator.
  for (let at = 0; at < view.operations.length; at++) {
    if (state.takePause()) yield;
    targets.push(findTarget(state, view.bytes, number, view.operations[at] as OperationView, tsMs));
  }
  const budget = new WriteBudget(view);
  const isIndexed = existing !== undefined && state.fieldIndexes(existing).length > 0;
  const readBytes = bytesToRead(targets, isIndexed);
  const overBudget = budget.read(readBytes, targets.length);
  if (overBudget) return overBudget;
  for (let at = 0; at < targets.length; at++) {
    if (state.takePause()) yield;
    const target = targets[at] as Target;
    const rejection =
      checkPreconditions(target) ??
      (target.operation.op === 'patch'
        ? yield* preparePatch(state, number, view, { target, budget })
        : undefined) ??
      budget.store(target);
    if (rejection) return view.operations.length === 1 ? rejection : withOperationIndex(rejection, at);
    const { id, put, bytes, live } = target;
    const amended = put && isIdOfRuns(id) && amendRun?.(state, { ns: number, view, put, bytes, live });
    if (amended) replacePut(state, view, target, amended);
  }
  if (isDryRun || targets.every(({ operation }) => operation.op === 'check'))
    return unchanged({
      kind: 'done',
      commitSeq: state.counters.commitSeq,
      results: targets.map(checked),
    });
  const ns = existing ?? state.createNamespace(view.ns);
  if (view.countsHistory) ns.historyBytes ??= 0;
  const prevCommitSeq = ns.commitSeq;
  const seq = (state.counters.commitSeq + 1) as CommitSeq;
  const { provenance } = view;
  const trigger = context.trigger ?? triggerOfFence(state, view, number, tsMs);
  const previousMs = targets.some(({ put }) => put?.copied) ? previousTime(state, ns, tsMs) : 0;
  const results: OperationResult[] = [];
  const events: ChangeEvent[] = [];
  for (let operation = 0; operation < targets.length; operation++) {
    if (state.takePause()) yield;
    const target = targets[operation] as Target;
    if (target.operation.op === 'check') {
      results.push(checked(target));
      continue;
    }
    const place: WritePlace = { ns, seq, operation, tsMs, prevCommitSeq, provenance, previousMs, trigger };
    const event = change(state, view, target, place, builder);
    events.push(event);
    results.push(event.object ? { kind: 'object', json: event.object } : { kind: 'deleted' });
  }
  state.commit(ns, seq, tsMs, events.length);
  const outcome: CommandOutcome = { kind: 'done', commitSeq: seq, results };
  return { outcome, changes: [{ ns: ns.name, commitSeq: seq, prevCommitSeq, tsMs, events, provenance }] };
}

/** Rejects a write with a fencing token unless the lease is held with that token, by the time of the log. */
export function checkFence(
  state: BatchState,
  { fence }: Pick<WriteView, 'fence'>,
  ns: number,
  tsMs: number,
): Applied | undefined {
  if (!fence) return undefined;
  const held = heldLease(state.rows, ns, encodeUtf8(fence.key), tsMs);
  if (held?.token === fence.token) return undefined;
  return rejected('fence_stale', `lease ${JSON.stringify(fence.key)} is not held with token ${fence.token}`);
}

/** Returns the trigger that has sent the run whose lease fences a write. */
export function triggerOfFence(
  state: BatchState,
  { fence }: Pick<WriteView, 'fence'>,
  ns: number,
  tsMs: number,
): string | undefined {
  return fence && heldLease(state.rows, ns, encodeUtf8(fence.key), tsMs)?.trigger;
}

/** Adds the index of the failed operation to the rejection of a batch. */
function withOperationIndex(rejection: Applied, operation: number): Applied {
  const { outcome } = rejection;
  if (outcome.kind !== 'rejected') return rejection;
  const { code, detail, extras = {} } = outcome;
  const errors = extras.errors?.map(({ field, reason }) => ({ field: `ops[${operation}].${field}`, reason }));
  return rejected(code, `ops[${operation}]: ${detail}`, {
    ...extras,
    errors: errors ?? [{ field: `ops[${operation}]`, reason: detail }],
  });
}

function checked({ live }: Target): OperationResult {
  return { kind: 'checked', commitSeq: live?.commitSeq ?? (0 as CommitSeq) };
}

/**
 * Limits the bytes of objects that a write reads and stores. A write then can't stall its group, and its response
 * fits into one frame between nodes. Writes of older releases have no budget and no limit.
 */
class WriteBudget {
  readonly effort;
  private readonly limitBytes: number;
  private storedBytes = 0;

  constructor({ budgetBytes }: WriteView) {
    this.limitBytes = budgetBytes ?? Infinity;
    this.effort = budgetBytes === undefined ? undefined : newPatchEffort();
  }

  /**
   * Objects that are read must also be parsed and written again. A batch may therefore read half as many bytes as it
   * may store.
   */
  read(bytes: number, objects: number): Applied | undefined {
    const limitBytes = objects === 1 ? this.limitBytes : Math.floor(this.limitBytes / 2);
    return bytes > limitBytes ? exceeded('changes', limitBytes) : undefined;
  }

  store({ put, bytes }: Target): Applied | undefined {
    if (put && this.limitBytes < Infinity) this.storedBytes += maxJsonBytes(bytes, put);
    return this.storedBytes > this.limitBytes ? exceeded('stores', this.limitBytes) : undefined;
  }
}

function exceeded(action: 'changes' | 'stores', limitBytes: number): Applied {
  const detail = `the objects that the write ${action} exceed ${limitBytes} bytes in total; send fewer or smaller operations per write`;
  return rejected('payload_too_large', detail, { limit_bytes: limitBytes });
}

/**
 * Bytes of the versions that a write reads: those that it patches and, in a namespace with field indexes, all that it
 * replaces. A write of a single object may always replace or delete it, regardless of its size.
 */
function bytesToRead(targets: readonly Target[], isIndexed: boolean): number {
  const readsAll = isIndexed && targets.length > 1;
  let bytes = 0;
  for (const { operation, stored } of targets)
    if (stored && (readsAll || operation.op === 'patch')) bytes += stored.jsonBytes;
  return bytes;
}

/** Upper limit for the bytes of a put's fields in JSON. The body already is JSON; other strings may need escapes. */
function maxJsonBytes(bytes: Uint8Array, { content, body }: PutView): number {
  let length = content.end - content.start;
  for (let at = content.start; at < body.start; at++) {
    const byte = bytes[at] as number;
    if (byte < 0x20) length += 5;
    else if (byte === 0x22 || byte === 0x5c) length += 1;
  }
  return length;
}

/** Evaluates a patch before anything is changed, so that it can still be rejected. */
function* preparePatch(
  state: BatchState,
  ns: number,
  view: WriteView,
  { target, budget }: { readonly target: Target; readonly budget: WriteBudget },
): Steps<Applied | undefined> {
  const { operation, live, id } = target;
  if (operation.op !== 'patch' || !live) throw new Error('a patch without an object passed the checks');
  const row = state.rows.get(changeKey(ns, live.commitSeq, live.operation));
  if (!row) throw new Error(`missing version at commit position ${live.commitSeq}`);
  const version = { commitSeq: live.commitSeq, row: new ChangeRow(row) };
  const { effort } = budget;
  state.spend(row.length);
  const patched = yield* patchObject({
    id: decodeUtf8(id),
    version,
    command: view.bytes,
    view: operation,
    effort,
    hasSchedule: view.withCreatedAt === true,
  });
  if (patched.kind === 'refused') return rejected(patched.code, patched.detail, patched.extras);
  replacePut(state, view, target, patched.put);
  return undefined;
}

function replacePut(state: BatchState, { ns }: WriteView, target: Target, operation: PutOperation): void {
  target.bytes = encodeCommand({ kind: 'write', ns, operations: [operation] }, 0);
  const made = viewCommand(target.bytes);
  const put = made.kind === 'write' ? made.operations[0] : undefined;
  if (put?.op !== 'put') throw new Error('a put was not encoded as a put');
  target.put = put;
  state.spend(target.bytes.length);
}

function findTarget(
  state: BatchState,
  bytes: Uint8Array,
  ns: number,
  operation: OperationView,
  tsMs: number,
): Target {
  const { start, end } = operation.id;
  const key = headKey(ns, bytes, start, end);
  const row = state.rows.get(key);
  const stored = row && new HeadRow(row);
  const live = stored?.isLive(tsMs) ? stored : undefined;
  const put = operation.op === 'put' ? operation : undefined;
  return { operation, key, id: bytes.subarray(start, end), stored, live, put, bytes };
}

/**
 * Checks preconditions as defined in RFC 9110, section 13.1. A delete or patch of a missing object is `not_found`,
 * regardless of its conditions: section 13.2.1 evaluates conditions only if the response would be a success without
 * them.
 */
function checkPreconditions({ operation, live, id }: Target): Applied | undefined {
  const { op, ifMatch, ifNoneMatch } = operation;
  if ((op === 'delete' || op === 'patch') && !live)
    return rejected('not_found', `object ${quote(id)} does not exist`);
  if (op === 'check' && !live && !ifNoneMatch)
    return rejected('precondition_failed', `object ${quote(id)} does not exist`, { current_commit_seq: 0 });
  const current: ErrorExtras = { current_commit_seq: live?.commitSeq ?? 0 };
  if (ifNoneMatch && live)
    return rejected('precondition_failed', `object ${quote(id)} already exists`, current);
  if (ifMatch === undefined || live?.commitSeq === ifMatch) return undefined;
  const found = live ? `has commit_seq ${live.commitSeq}, not ${ifMatch}` : 'does not exist';
  return rejected('precondition_failed', `object ${quote(id)} ${found}`, current);
}

function change(
  state: BatchState,
  { ns, withCreatedAt }: WriteView,
  { key, id, stored, live, put, bytes }: Target,
  place: WritePlace,
  builder: ObjectRowBuilder,
): ChangeEvent {
  if (!put) {
    if (!live) throw new Error('a delete without an object passed the checks');
    return state.deleteObject(place, key, id, live, 'delete');
  }
  const { tsMs, seq } = place;
  const { ttlSeconds, notBeforeMs = 0, copied } = put;
  const attempts = put.attempts ?? live?.attempts ?? 0;
  const createdMs =
    live?.createdMs ||
    Math.min(copied?.createdMs ?? 0, tsMs) ||
    (withCreatedAt ? firstTime(state, place, live) : 0);
  const row = builder.build(bytes, ns, put, {
    commitSeq: seq,
    createdSeq: live?.createdSeq ?? seq,
    createdMs,
    notBeforeMs,
    attempts,
    tsMs,
    shownMs: copied && shownTime(copied, place.previousMs, tsMs),
    mergeOrder: copied?.mergeOrder,
    expiresAtMs: expiryOf(ttlSeconds, copied, tsMs),
    provenance: place.provenance,
    trigger: place.trigger,
    prevCommitSeq: place.prevCommitSeq,
    endedSeq: stored?.commitSeq ?? 0,
    endedOperation: stored?.operation ?? 0,
  });
  return state.putObject(
    place,
    key,
    id,
    { version: new ChangeRow(row), createdMs, notBeforeMs, attempts },
    stored,
  );
}

/** Returns the creation time of an object that doesn't have it yet; 0 if it is unknown. */
function firstTime(state: BatchState, { ns, tsMs }: ChangePlace, live: HeadRow | undefined): number {
  return live ? state.commitTime(ns, live.createdSeq) : tsMs;
}

function hasDuplicateId({ operations, bytes }: WriteView): boolean {
  if (operations.length === 1) return false;
  const ids = new Set(operations.map(({ id }) => decodeUtf8(bytes, id.start, id.end)));
  return ids.size !== operations.length;
}

function quote(id: Uint8Array): string {
  return JSON.stringify(decodeUtf8(id));
}
