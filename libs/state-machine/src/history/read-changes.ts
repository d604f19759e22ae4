import { LIMITS, ReplacedDetail, type ChangeBatch, type ChangeEvent, type CommitSeq } from '#contracts';
import { changedStreams, ChangeRow, decodeCommit, CommittedChange } from '../rows/change-row';
import { readApplied } from '../rows/counters';
import { ChangeKind, Table } from '../store/format';
import {
  changeKey,
  commitKey,
  namespacePrefix,
  prefixRange,
  readCommitKey,
  readPosition,
} from '../store/keys';
import { readPositions } from '../rows/forgotten-names';
import { readNamespace } from '../rows/namespaces';
import type { StateReader } from '../store/state-reader';
import { STEP_BYTES, type Steps } from '../store/steps';
import { readProvenance } from '../rows/object-row';

/** Bytes that each change adds to a page besides its object. */
const EVENT_BYTES = 64;

interface ChangesRequest {
  readonly ns: string;
  readonly from: CommitSeq;
  readonly maxBytes: number;
  readonly detail?: ReplacedDetail;
}

export interface ChangesPage {
  readonly batches: readonly ChangeBatch[];
  /** The page covers all changes up to this position. */
  readonly through: CommitSeq;
}

/** Splits a large batch over several pages. A page that ends within a batch doesn't cover its position. */
export interface BatchParts {
  /** Events of the batch at `from` that earlier pages contained. */
  readonly skip: number;
  /** The size of a page at which it ends even within a batch. */
  readonly bytes: number;
}

/**
 * Reads changes of a namespace from `from` (inclusive) on, in order and in whole batches: about `maxBytes`, but at
 * least one batch if there is any. If `from` is before {@link firstAvailable}, returns the retained changes. Each change
 * contains `detail` of the version that it ended, but only labels once a batch holds {@link LIMITS.replacedBytes}.
 */
export function readChanges(
  reader: StateReader,
  ns: string,
  from: CommitSeq,
  maxBytes: number,
  detail: ReplacedDetail = ReplacedDetail.none,
): ChangesPage {
  return readChangeParts(reader, { ns, from, maxBytes, detail }, { skip: 0, bytes: Infinity });
}

/**
 * Like {@link readChanges}, but pauses within a large batch. Returns `undefined` if compaction or an erasure has reached
 * the batch during a pause.
 */
export function* readChangesInSteps(
  reader: StateReader,
  request: ChangesRequest,
): Steps<ChangesPage | undefined> {
  let page = readChangeParts(reader, request, { skip: 0, bytes: STEP_BYTES });
  const first = page.batches.at(-1);
  if (first === undefined || page.through >= first.commitSeq) return page;
  if (page.batches.length > 1) return { batches: page.batches.slice(0, -1), through: page.through };
  const { ns, commitSeq: from } = first;
  let { events } = first;
  // The streams of a merge follow its events.
  let { streams } = first;
  while (page.through < from) {
    yield;
    if (firstWatchable(reader, ns) > from) return undefined;
    const replacedBytes = events.reduce((sum, { replaced }) => sum + (replaced?.object?.length ?? 0), 0);
    const detail = limitedDetail(request.detail ?? ReplacedDetail.none, replacedBytes);
    page = readChangeParts(
      reader,
      { ns, from, maxBytes: 0, detail },
      { skip: events.length, bytes: STEP_BYTES },
    );
    const [part] = page.batches;
    if (part?.commitSeq !== from) return undefined;
    events = [...events, ...part.events];
    streams ??= part.streams;
  }
  return { batches: [{ ...first, events, ...(streams && { streams }) }], through: from };
}

/** Like {@link readChanges}, for a receiver that limits the size of a page. */
export function readChangeParts(
  reader: StateReader,
  { ns, from, maxBytes, detail = ReplacedDetail.none }: ChangesRequest,
  parts: BatchParts,
): ChangesPage {
  const { commitSeq: position } = readApplied(reader);
  const namespace = readNamespace(reader, ns);
  if (!namespace || from > namespace.commitSeq) return { batches: [], through: position };
  const batches: ChangeBatch[] = [];
  let open: { -readonly [Field in keyof ChangeBatch]: ChangeBatch[Field] } | undefined;
  let events: ChangeEvent[] = [];
  let [bytes, partBytes, replacedBytes, skipped] = [0, 0, 0, 0];
  // Rows before the start of the history only belong to live objects.
  const gte = changeKey(namespace.number, Math.max(from, firstAvailable(reader, ns)), 0);
  const { lt } = prefixRange(namespacePrefix(Table.changes, namespace.number));
  for (const [key, value] of reader.scan({ gte, lt })) {
    const seq = readPosition(key).seq as CommitSeq;
    const change = new ChangeRow(value);
    if (open?.commitSeq !== seq) {
      if (open && bytes >= maxBytes) return { batches, through: open.commitSeq };
      events = [];
      replacedBytes = 0;
      open = {
        ns,
        commitSeq: seq,
        prevCommitSeq: change.prevCommitSeq,
        tsMs: change.tsMs,
        events,
        provenance: change.kind === ChangeKind.streams ? undefined : readProvenance(change),
      };
      batches.push(open);
    }
    if (change.kind === ChangeKind.streams) {
      open.streams = changedStreams(change);
      bytes += EVENT_BYTES + value.length;
      continue;
    }
    if (seq === from && skipped++ < parts.skip) continue;
    if (events.length > 0 && partBytes >= parts.bytes) return { batches, through: (seq - 1) as CommitSeq };
    const allowed = limitedDetail(detail, replacedBytes);
    const ended = readEnded(reader, namespace.number, change, allowed);
    events.push(eventOf(change, ended, allowed));
    const endedBytes = ended?.row.length ?? 0;
    replacedBytes += endedBytes;
    partBytes += EVENT_BYTES + value.length + endedBytes;
    bytes += EVENT_BYTES + value.length + endedBytes;
  }
  return { batches, through: position };
}

/** A batch is held in memory as a whole, and a small commit can delete gigabytes. */
export function limitedDetail(detail: ReplacedDetail, replacedBytes: number): ReplacedDetail {
  const isFull = detail === ReplacedDetail.objects && replacedBytes >= LIMITS.replacedBytes;
  return isFull ? ReplacedDetail.labels : detail;
}

/** Reads the version that a change ended. It is retained as long as the change. */
function readEnded(
  reader: StateReader,
  ns: number,
  { isPut, endedSeq, endedOperation }: ChangeRow,
  detail: ReplacedDetail,
): ChangeRow | undefined {
  // The row of a deletion already has the labels.
  const isNeeded = detail === ReplacedDetail.objects || (detail === ReplacedDetail.labels && isPut);
  if (!isNeeded || endedSeq === 0) return undefined;
  const row = reader.get(changeKey(ns, endedSeq, endedOperation));
  if (!row) throw new Error(`missing version at commit position ${endedSeq}`);
  return new ChangeRow(row);
}

function eventOf(
  { kind, id, labels, json, isPut }: ChangeRow,
  ended: ChangeRow | undefined,
  detail: ReplacedDetail,
): ChangeEvent {
  const object = detail === ReplacedDetail.objects ? ended?.json : undefined;
  if (!isPut) {
    const reason = kind === ChangeKind.expired ? 'expired' : 'delete';
    return new CommittedChange(id, labels, reason, labels, object);
  }
  if (detail === ReplacedDetail.none) return new CommittedChange(id, labels, json);
  // A copy, because a view would keep the whole row in memory.
  const replacedLabels = ended ? new Uint8Array(ended.labels) : null;
  return new CommittedChange(id, labels, json, replacedLabels, object);
}

/** The commit position of a namespace's newest change, or 0. */
export function newestChange(reader: StateReader, ns: string): CommitSeq {
  return readPositions(reader, ns).commitSeq;
}

/** The first commit position from which a namespace's history is complete. */
export function firstAvailable(reader: StateReader, ns: string): CommitSeq {
  const { historyFloor } = readApplied(reader);
  const { compactedThrough } = readPositions(reader, ns);
  return Math.max(historyFloor, compactedThrough + 1) as CommitSeq;
}

/** The first commit position from which watchers receive every change. Before it, they could miss an erased deletion. */
export function firstWatchable(reader: StateReader, ns: string): CommitSeq {
  const { compactedThrough, erasedThrough = 0 } = readPositions(reader, ns);
  return Math.max(readApplied(reader).historyFloor, compactedThrough + 1, erasedThrough + 1) as CommitSeq;
}

/** Whether a namespace has a change at or before a position, in its history or as the version of a live object. */
export function hasChangeThrough(reader: StateReader, ns: string, seq: CommitSeq): boolean {
  const namespace = readNamespace(reader, ns);
  if (namespace === undefined) return false;
  const { number } = namespace;
  const [first] = reader.scan({ gte: changeKey(number, 0, 0), lt: changeKey(number, seq + 1, 0), limit: 1 });
  return first !== undefined;
}

/** The oldest retained commit. The leader uses it to decide when to propose compaction. */
export function oldestCommit(
  reader: StateReader,
): { readonly commitSeq: CommitSeq; readonly tsMs: number } | undefined {
  const { historyFrom, commitSeq } = readApplied(reader);
  const range = { gte: commitKey(historyFrom, 0), lt: commitKey(commitSeq + 1, 0), limit: 1 };
  for (const [key, value] of reader.scan(range)) {
    return { commitSeq: readCommitKey(key).seq as CommitSeq, tsMs: decodeCommit(value).tsMs };
  }
  return undefined;
}
