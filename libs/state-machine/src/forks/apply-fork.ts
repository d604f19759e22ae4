import { encodeUtf8 } from '#codec';
import type { Applied, CommitSeq, DraftName, ForkCommand, ForkResult, ForkStep } from '#contracts';
import { type BatchState, emptyNamespace, type OpenNamespace } from '../batch/batch-state';
import { encodeStreamsChange } from '../rows/change-row';
import { type FieldIndex, newFieldIndex } from '../rows/field-indexes';
import { Table } from '../store/format';
import { applyOnce, copyNewestRecords } from '../batch/idempotency';
import { changeKey, namespacePrefix } from '../store/keys';
import { parseSingularPath } from '../json/singular-path';
import { rejected, unchanged } from '../rows/rejection';
import { addEntry } from './copy';
import { storeDraft } from './drafts';
import { copyReceipts, hasErasureAfter, linkFork, moveErasures, refuseErasedData } from './kept-erasures';
import type { Steps } from '../store/steps';
import {
  encodeForkRow,
  isEmpty,
  linkKey,
  readDraft,
  readOrigin,
  type UnfinishedFork,
} from '../rows/fork-rows';

type FinishStep = Extract<ForkStep, { action: 'finish' }>;

/** A draft without a step for this long is discarded: the node that built it has failed. */
const DRAFT_MS = 60_000;

export function applyFork(
  state: BatchState,
  { ns, step, entries }: ForkCommand,
  tsMs: number,
): Applied | Steps<Applied> {
  const { counters, rows } = state;
  const keep = (number: number, fork: UnfinishedFork): Applied =>
    keepDraft(state, { ns, number, fork }, tsMs);
  switch (step.action) {
    case 'link':
      linkFork(state, (state.namespace(ns) ?? state.createNamespace(ns)).number, step.fork);
      return done(state);
    case 'unlink': {
      const origin = state.namespace(ns);
      if (origin) {
        rows.delete(linkKey(origin.number, step.fork));
        state.noteEmptied(origin.number);
      }
      return done(state);
    }
    case 'begin': {
      const { id, source, indexes } = step;
      const copied = { objects: 0, streams: 0, bytes: 0 };
      const fork = { id, source, indexes, beganMs: tsMs, pieces: 0, copied, objectBytes: 0 };
      return refuseErasedData(state, ns, source.ns) ?? keep(counters.nextNamespace++, fork);
    }
    case 'add': {
      const { number } = step.draft;
      const fork = unfinished(state, step.draft);
      if (!fork || step.piece > fork.pieces) return interrupted();
      if (step.piece < fork.pieces) return keep(number, fork);
      const { streams, bytes } = fork.copied;
      const draft = { ns: namespaceOf(ns, number, fork), streams, streamBytes: bytes - fork.objectBytes };
      for (const entry of entries) addEntry(state, draft, entry, tsMs);
      const { objects, bytes: objectBytes } = draft.ns;
      const copied = { objects, streams: draft.streams, bytes: objectBytes + draft.streamBytes };
      return keep(number, { ...fork, pieces: fork.pieces + 1, copied, objectBytes });
    }
    case 'finish':
      return finish(state, ns, step, tsMs);
    case 'discard':
      if (unfinished(state, step.draft)) storeDraft(state, step.draft.number, { dueMs: tsMs + 1, ns });
      return done(state);
    case 'key':
      return applyKey(state, ns, step, tsMs);
  }
}

function keepDraft(
  state: BatchState,
  { ns, number, fork }: { readonly ns: string; readonly number: number; readonly fork: UnfinishedFork },
  tsMs: number,
): Applied {
  storeDraft(state, number, { dueMs: tsMs + DRAFT_MS, ns, fork });
  return done(state, { kind: 'draft', number, copied: fork.copied });
}

/** A fork has two idempotency records: one from its start, and one with its result. An outcome without results is not stored. */
function applyKey(
  state: BatchState,
  ns: string,
  { key, fingerprint, stores }: Extract<ForkStep, { action: 'key' }>,
  tsMs: number,
): Applied {
  const once = (name: string, ...results: readonly ForkResult[]): Applied =>
    applyOnce(state, { ns, idempotency: { key: name, fingerprint } }, tsMs, () => done(state, ...results));
  const bound = stores ? once(key, { kind: 'bound' }) : once(key);
  if (bound.outcome.kind === 'rejected') return bound;
  // No client can send a key with a line break.
  const resultKey = `\nfork ${state.digest(encodeUtf8(key))}`;
  return typeof stores === 'object' ? once(resultKey, { kind: 'forked', origin: stores }) : once(resultKey);
}

/** Gives the target's name to the draft. Earlier rows of the target become a discarded draft. */
function* finish(state: BatchState, name: string, step: FinishStep, tsMs: number): Steps<Applied> {
  const { counters, rows } = state;
  const replaced = state.namespace(name);
  const known = replaced && readOrigin(rows, replaced.number);
  if (known?.request === step.request) return done(state, { kind: 'forked', origin: known });
  const fork = unfinished(state, step.draft);
  if (!fork) return interrupted();
  if (replaced) {
    const unfinishedResult = yield* prepareReplacement(state, { replaced, step, fork }, tsMs);
    if (unfinishedResult) return unfinishedResult;
    state.setFieldIndexes(replaced, []);
    state.dropNamespace(replaced);
    storeDraft(state, replaced.number, { dueMs: tsMs + 1, ns: name });
  }
  const ns = state.nameNamespace(namespaceOf(name, step.draft.number, fork));
  state.setFieldIndexes(ns, state.fieldIndexes(ns));
  storeDraft(state, ns.number, undefined);
  if (replaced && hasErasureAfter(rows, ns.number, 0)) ns.erasedThrough = replaced.erasedThrough;
  if (replaced && step.keepsRecords) copyNewestRecords(state, replaced.number, ns, tsMs);
  // Expire commands have skipped the rows of the draft.
  counters.expiryFromMs = Math.min(counters.expiryFromMs, fork.beganMs);
  // The copy counts as a compacted change above all copied versions. An empty change follows it, by which watches,
  // feeds and search indexes of the target detect the gap and read the namespace again.
  const prevCommitSeq = (Math.max(counters.commitSeq, fork.source.seq) + 1) as CommitSeq;
  const seq = (prevCommitSeq + 1) as CommitSeq;
  ns.compactedThrough = ns.trimmedThrough = prevCommitSeq;
  ns.historyBytes = 0;
  rows.put(changeKey(ns.number, seq, 0), encodeStreamsChange({ tsMs, prevCommitSeq }, []));
  state.commit(ns, seq, tsMs, 1);
  const origin = { source: fork.source, seq, copied: fork.copied, request: step.request };
  rows.put(
    namespacePrefix(Table.origins, ns.number),
    encodeForkRow(step.keepsRecords ? { ...origin, deleted: [] } : origin),
  );
  const changes = [{ ns: name, commitSeq: seq, prevCommitSeq, tsMs, events: [], streams: [] }];
  return { ...done(state, { kind: 'forked', origin }), changes };
}

/** Gives the erasures of the target to the draft. Returns a rejection, or the draft if this step must be repeated. */
function* prepareReplacement(
  state: BatchState,
  {
    replaced,
    step,
    fork,
  }: { readonly replaced: OpenNamespace; readonly step: FinishStep; readonly fork: UnfinishedFork },
  tsMs: number,
): Steps<Applied | undefined> {
  const { name, number: from } = replaced;
  const { number: to } = step.draft;
  if (replaced.commitSeq !== step.replacedSeq || !isEmpty(state.rows, replaced))
    return rejected('namespace_not_empty', 'the target was written during the fork; choose another name');
  const refusal = refuseErasedData(state, name, fork.source.ns);
  if (refusal) return refusal;
  const { nextReceipt, isDone } = yield* copyReceipts(state, {
    from,
    to,
    nextReceipt: fork.nextReceipt ?? 0,
  });
  if (!isDone) return keepDraft(state, { ns: name, number: to, fork: { ...fork, nextReceipt } }, tsMs);
  return yield* moveErasures(state, { from, to, nextReceipt });
}

function unfinished({ rows }: BatchState, { number, id }: DraftName): UnfinishedFork | undefined {
  const fork = readDraft(rows, number)?.fork;
  return fork?.id === id ? fork : undefined;
}

function namespaceOf(name: string, number: number, fork: UnfinishedFork): OpenNamespace {
  const fieldIndexes: FieldIndex[] = [];
  for (const text of fork.indexes) {
    const parsed = parseSingularPath(text);
    if (parsed.kind === 'path')
      fieldIndexes.push(newFieldIndex(fieldIndexes, { text, path: parsed.path }, true));
  }
  const { objects } = fork.copied;
  return {
    ...emptyNamespace(name, number),
    objects,
    changes: objects,
    bytes: fork.objectBytes,
    fieldIndexes,
  };
}

function interrupted(): Applied {
  return rejected('not_ready', 'the fork was interrupted and has had no effect; try again', {
    retry_after: 1,
  });
}

export function done({ counters }: BatchState, ...results: readonly ForkResult[]): Applied {
  return unchanged({ kind: 'done', commitSeq: counters.commitSeq, results });
}
