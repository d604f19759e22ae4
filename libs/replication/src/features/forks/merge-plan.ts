import { decodeUtf8 } from '#codec';
import {
  type CommitSeq,
  type ComparedStream,
  type ErrorExtras,
  LIMITS,
  type MergeMark,
  type Operation,
  parseExactJson,
  RUN_IDS,
  StateError,
  type StreamOperation,
  type Tags,
} from '#contracts';
import { fieldsOf, findValue, hasSameContent, isCompactedVersion, NO_OBJECT } from '#state-machine';
import { upgradePending } from '../../errors';
import type { MergeRequest } from './fork-operations';
import { MergedRuns } from './merged-runs';
import { type StreamChange, streamChanges } from './merged-streams';
import type { Difference, PastReads } from './past-reads';

/** Bytes of complete objects in the error. Further versions have only `id`, `ns` and `commit_seq`. */
const LISTED_BYTES = 262_144;

export interface PlannedMerge {
  readonly operations: readonly Operation[];
  readonly merge: MergeMark;
}

/**
 * Plans a three-way merge. The base is the fork itself at its creation or last merge, so only the fork needs its history.
 * The operations are conditional on the versions that were compared. `deletes` is set if the merge needs that permission,
 * and `expires` if a changed object has a time to live.
 * Until the cluster `copies`, a merge that has streams or times of expiry to keep must wait.
 */
export async function planMerge(
  reads: PastReads,
  request: MergeRequest,
  copies: boolean,
): Promise<PlannedMerge & { readonly deletes: boolean; readonly expires: boolean }> {
  const { ns, from } = request;
  // Read first, so that the fork's position is not older than its last merge.
  const [link] = (await reads.read({ kind: 'forks', ns, from, limit: 1 }, 'forks')).forks;
  const { origin, oldest, newest } = await reads.timeline(from);
  if (origin?.source.ns !== ns || link?.ns !== from) throw notAFork();
  const range = {
    ns: from,
    fromSeq: Math.max(origin.seq, link.mergedSeq),
    toSeq: newest.seq,
    limit: LIMITS.objectsByIds,
    isForMerge: true,
    withRenewals: copies,
  } as const;
  const nowMs = Math.max(newest.tsMs ?? 0, (await reads.timeline(ns)).newest.tsMs ?? 0);
  const plan = new MergePlan(request, oldest.seq, nowMs);
  let after: string | undefined;
  do {
    const { found, next } = await reads.differences({ ...range, after }).catch(explainCompacted);
    await compareAll(reads, plan, found);
    after = next;
  } while (after !== undefined);
  for (const prefix of plan.runs.resultsToRestore) await compareWithPrefix(reads, plan, prefix);
  plan.runs.checkSuccessors();
  plan.dropIgnored();
  if (copies) {
    const sides = { ns, fork: from, forkedSeq: origin.source.seq, mergedSeq: range.fromSeq };
    for await (const change of streamChanges(reads, sides, request.onConflict === 'theirs'))
      plan.addStream(change);
  } else if ((await reads.read({ kind: 'streams', ns: from, limit: 1 }, 'streams')).ids.length > 0)
    throw upgradePending();
  const { counts, conflicts, deletes, expires } = plan;
  const merge = { link, seq: newest.seq, counts, ...(copies && { streams: plan.streams }) };
  if (conflicts.length === 0) return { operations: plan.operations(copies), merge, deletes, expires };
  throw new StateError(
    'merge_conflict',
    `Both namespaces changed the same objects or streams (${counts.conflicts}); nothing was merged. Make them equal, or set on_conflict to ours or theirs.`,
    { conflicts, conflict_count: counts.conflicts },
  );
}

function notAFork(): StateError {
  const reason = 'is not a fork of this namespace; send the request to the namespace that was forked';
  return new StateError('invalid_request', `from: ${reason}`, { errors: [{ field: 'from', reason }] });
}

function explainCompacted(error: unknown): never {
  throw error instanceof StateError && error.code === 'compacted' ? compacted(error.extras) : error;
}

function compacted(extras: ErrorExtras): StateError {
  const detail =
    'The history of the fork no longer has all its unmerged changes. Compare both with diff, and write the objects.';
  return new StateError('compacted', detail, extras);
}

/** Reads the origin's versions, in halves if they exceed a page. */
async function compareAll(reads: PastReads, plan: MergePlan, changes: readonly Difference[]): Promise<void> {
  const request = { kind: 'objects', ns: plan.request.ns, ids: changes.map(({ id }) => id) } as const;
  const page = await reads.read(request, 'page').catch((error: unknown) => {
    if (!(error instanceof StateError) || error.code !== 'payload_too_large' || changes.length < 2)
      throw error;
  });
  if (!page) {
    const middle = Math.ceil(changes.length / 2);
    await compareAll(reads, plan, changes.slice(0, middle));
    return compareAll(reads, plan, changes.slice(middle));
  }
  for (const [at, change] of changes.entries()) {
    const ours = page.objects[at];
    plan.compare(change, ours && ours.length > 'null'.length ? ours : NO_OBJECT);
  }
}

/** Compares objects of the fork as if it had created them. */
async function compareWithPrefix(reads: PastReads, plan: MergePlan, prefix: string): Promise<void> {
  const query = {
    kind: 'query',
    ns: plan.request.from,
    prefix,
    order: 'id',
    limit: LIMITS.objectsByIds,
  } as const;
  let cursor: string | undefined;
  do {
    const page = await reads.read({ ...query, tags: {}, cursor }, 'page');
    const found = page.objects.map((after) => ({ id: headOf(after).id ?? '', before: NO_OBJECT, after }));
    const unplanned = found.filter(({ id }) => !plan.has(id));
    if (unplanned.length > 0) await compareAll(reads, plan, unplanned);
    cursor = page.nextCursor;
  } while (cursor !== undefined);
}

class MergePlan {
  readonly runs = new MergedRuns();
  readonly streams = { compared: [] as ComparedStream[], operations: [] as StreamOperation[] };
  deletes = false;
  expires = false;
  readonly counts = { added: 0, changed: 0, removed: 0, conflicts: 0 };
  /** Only with `fail`. */
  readonly conflicts: NonNullable<ErrorExtras['conflicts']>[number][] = [];
  private readonly changes = new Map<string, Change>();
  private contentBytes = 0;
  private changedTags = 0;
  private listedBytes = 0;

  constructor(
    readonly request: MergeRequest,
    private readonly firstAvailable: number,
    /** The time of the last change in either namespace. */
    private readonly nowMs: number,
  ) {}

  compare({ id, before: base, after: theirs }: Difference, ours: Uint8Array): void {
    // Each side has its own cursors.
    if (id.startsWith(RUN_IDS.trigger)) return;
    if (id.startsWith(RUN_IDS.failure) && base.length > 0 && !hasSameContent(ours, base))
      this.runs.superseded(id);
    const expiryMs = expiryOf(theirs);
    this.expires ||= expiryMs < Infinity;
    if (expiryMs <= this.nowMs) return;
    if (hasSameContent(ours, theirs)) {
      // Objects that expire together rely on the renewals of the fork.
      if (expiryMs > expiryOf(ours)) this.add(id, ours, theirs);
      return;
    }
    if (isCompactedVersion(base)) throw compacted({ first_available: this.firstAvailable });
    const hasExpired = ours.length === 0 && expiryOf(base) <= this.nowMs;
    if (!hasExpired && !hasSameContent(ours, base)) {
      const isRenewal = hasSameContent(base, theirs);
      if (!isRenewal)
        this.addConflict(() => ({
          id,
          base: this.listed(base),
          ours: this.listed(ours),
          theirs: this.listed(theirs),
        }));
      const takesTheirs = this.request.onConflict === 'theirs' && !(isRenewal && ours.length > 0);
      if (id.startsWith(RUN_IDS.run)) this.runs.resolved(takesTheirs, headOf(ours), headOf(theirs));
      if (!takesTheirs) return;
    }
    // A time to live eventually deletes the object that it replaces.
    this.deletes ||= theirs.length === 0 || (ours.length > 0 && expiryMs < Infinity);
    this.add(id, ours, theirs);
  }

  has(id: string): boolean {
    return this.changes.has(id);
  }

  /** The results of a run are compared before the run. */
  dropIgnored(): void {
    for (const [id, { kind }] of this.changes) {
      if (!this.runs.ignores(id)) continue;
      this.changes.delete(id);
      this.counts[kind] -= 1;
    }
  }

  addStream({ ours, isConflict, operations }: StreamChange): void {
    if (isConflict)
      this.addConflict(() => ({ id: ours.id, stream: true, base: null, ours: null, theirs: null }));
    if (operations.length === 0 || this.runs.ignoresStream(ours)) return;
    this.streams.compared.push(ours);
    for (const operation of operations) {
      this.streams.operations.push(operation);
      this.deletes ||= operation.op === 'delete';
      this.contentBytes += 'data' in operation ? operation.data.length : 0;
    }
    this.refuseTooLarge();
  }

  /** Returns the operations on objects, in the order of the fork's commits. Only with `copies`, puts record that order and their times. */
  operations(copies: boolean): readonly Operation[] {
    let mergeOrder = 0;
    let previous: ObjectHead | undefined;
    return [...this.changes.values()]
      .sort((left, right) => byCommit(left.theirs, right.theirs))
      .map(({ operation, theirs }) => {
        if (operation.op !== 'put') return operation;
        if (previous && byCommit(previous, theirs) !== 0) mergeOrder++;
        previous = theirs;
        const [timeMs = 0, createdMs = 0, expiresAtMs = 0] = [
          theirs.ts,
          theirs.created_at,
          theirs.expires_at,
        ].map((time) => (time === undefined ? 0 : Date.parse(time)));
        if (!copies && expiresAtMs === 0) return operation;
        return { copied: { timeMs, createdMs, expiresAtMs, mergeOrder }, ...operation };
      });
  }

  private addConflict(describe: () => MergePlan['conflicts'][number]): void {
    this.counts.conflicts += 1;
    if (this.request.onConflict === 'fail' && this.conflicts.length < LIMITS.listedConflicts)
      this.conflicts.push(describe());
  }

  private add(id: string, ours: Uint8Array, theirs: Uint8Array): void {
    const operation = theirs.length === 0 ? ({ op: 'delete', id } as const) : this.putOf(id, theirs);
    const replaced = headOf(ours);
    // With `theirs`, every version is replaced, so a busy object can't delay the merge. A renewal may lack that permission.
    const isUnconditional = this.request.onConflict === 'theirs' && !hasSameContent(ours, theirs);
    const ifMatch = isUnconditional ? undefined : replaced.commit_seq;
    const change: Change = {
      operation: { ifMatch, ifNoneMatch: ours.length === 0, ...operation },
      theirs: headOf(theirs),
      kind: theirs.length === 0 ? 'removed' : ours.length === 0 ? 'added' : 'changed',
    };
    this.changes.set(id, change);
    this.counts[change.kind] += 1;
    this.runs.taken(replaced, change.theirs);
    this.countTags(replaced, operation.op === 'put' ? operation : {});
    this.refuseTooLarge();
  }

  /** If the type or a tag of an object changes, all its index rows are replaced. */
  private countTags(...versions: readonly [before: ObjectHead, after: ObjectHead]): void {
    const [before = '', after] = versions.map(({ type, tags }) => JSON.stringify([type, tags]));
    if (before === after) return;
    this.contentBytes += versions[0].tags ? before.length : 0;
    for (const { tags = {} } of versions) this.changedTags += Object.keys(tags).length;
  }

  private refuseTooLarge(): void {
    const { mergedChanges, changedTags, writeBytes } = LIMITS;
    if (
      this.changes.size + this.streams.compared.length > mergedChanges ||
      this.changedTags > changedTags ||
      this.contentBytes > writeBytes
    ) {
      const detail = `A merge applies at most ${mergedChanges} changes, ${changedTags} changed tags and ${writeBytes} bytes. Write some of the objects from diff or of the streams yourself, then merge the rest.`;
      throw new StateError('payload_too_large', detail, { limit_bytes: writeBytes });
    }
  }

  private putOf(id: string, json: Uint8Array): Operation {
    const { bodyLimitBytes } = this.request;
    const body = fieldsOf(json).get('body') ?? NO_OBJECT;
    if (body.length > bodyLimitBytes) {
      const detail = `The body of ${JSON.stringify(id)} is too large for this namespace or token. Reduce it in the fork.`;
      throw new StateError('payload_too_large', detail, { limit_bytes: bodyLimitBytes });
    }
    const {
      type = '',
      tags = {},
      parents = [],
      attempts = 0,
      ttl_seconds: ttlSeconds,
      not_before: due,
    } = headOf(json);
    this.contentBytes += body.length + JSON.stringify([id, type, tags, parents]).length;
    const notBeforeMs = due === undefined ? undefined : Date.parse(due);
    return {
      op: 'put',
      id,
      type,
      bodyJson: decodeUtf8(body),
      tags,
      parents,
      attempts,
      ttlSeconds,
      notBeforeMs,
    };
  }

  private listed(json: Uint8Array): unknown {
    if (json.length === 0) return null;
    if (this.listedBytes + json.length > LISTED_BYTES) {
      const { id, ns, commit_seq } = headOf(json);
      return { id, ns, commit_seq };
    }
    this.listedBytes += json.length;
    return parseExactJson(decodeUtf8(json));
  }
}

interface Change {
  readonly operation: Operation;
  readonly theirs: ObjectHead;
  readonly kind: 'added' | 'changed' | 'removed';
}

interface ObjectHead {
  readonly id?: string;
  readonly ns?: string;
  readonly type?: string;
  readonly tags?: Tags;
  readonly parents?: readonly string[];
  readonly ttl_seconds?: number;
  readonly expires_at?: string;
  readonly not_before?: string;
  readonly attempts?: number;
  readonly commit_seq?: CommitSeq;
  readonly merge_order?: number;
  readonly created_at?: string;
  readonly ts?: string;
}

function byCommit(left: ObjectHead, right: ObjectHead): number {
  return (
    (left.commit_seq ?? 0) - (right.commit_seq ?? 0) || (left.merge_order ?? 0) - (right.merge_order ?? 0)
  );
}

function expiryOf(json: Uint8Array): number {
  const { expires_at: time } = headOf(json);
  return time === undefined ? Infinity : Date.parse(time);
}

/** Parses an object except for its body. An object that doesn't exist has no fields. */
function headOf(json: Uint8Array): ObjectHead {
  const body = json.length === 0 ? undefined : findValue(json, 0, ['body']);
  if (!body) return {};
  return JSON.parse(`${decodeUtf8(json, 0, body.start)}0${decodeUtf8(json, body.end)}`) as ObjectHead;
}
