import { type CommandView, encodeUtf8 } from '#codec';
import type { Applied, ChangeEvent, ClaimCommand, CommitSeq, OperationResult } from '#contracts';
import { holdLease } from './apply-lease';
import type { BatchState, OpenNamespace } from '../batch/batch-state';
import { ChangeRow } from '../rows/change-row';
import { HeadRow } from '../rows/head-row';
import { changeKey, headKey } from '../store/keys';
import { heldLease } from '../rows/lease-row';
import type { ObjectRowBuilder } from '../rows/object-row';
import { unchanged } from '../rows/rejection';

type ClaimView = Extract<CommandView, { kind: 'claim' }>;

interface Claimed {
  readonly key: Uint8Array;
  readonly id: Uint8Array;
  readonly head: HeadRow;
}

/**
 * Leases the candidates that are still free, and counts the claim in a new version of each. All of them share one commit
 * position, which is also their fencing token. The leader chose the candidates from an earlier state, so this skips those
 * that have changed since, or that another client has leased.
 */
export function applyClaim(
  state: BatchState,
  command: ClaimView,
  tsMs: number,
  builder: ObjectRowBuilder,
): Applied {
  const ns = state.namespace(command.ns);
  const claimed = ns === undefined ? [] : freeCandidates(state, ns, command, tsMs);
  if (ns === undefined || claimed.length === 0)
    return unchanged({ kind: 'done', commitSeq: state.counters.commitSeq, results: [] });
  const prevCommitSeq = ns.commitSeq;
  const seq = (state.counters.commitSeq + 1) as CommitSeq;
  const lease = { owner: command.owner, token: seq, expiresAtMs: tsMs + command.ttlMs };
  const { provenance } = command;
  const results: OperationResult[] = [];
  const events: ChangeEvent[] = [];
  claimed.forEach(({ key, id, head }, operation) => {
    const row = state.rows.get(changeKey(ns.number, head.commitSeq, head.operation));
    if (!row) throw new Error(`missing version at commit position ${head.commitSeq}`);
    const { createdSeq, createdMs, expiresAtMs, notBeforeMs } = head;
    const fields = { createdSeq, createdMs, expiresAtMs, notBeforeMs, attempts: head.attempts + 1 };
    const version = builder.renew(new ChangeRow(row), {
      ...fields,
      commitSeq: seq,
      tsMs,
      prevCommitSeq,
      provenance,
      endedSeq: head.commitSeq,
      endedOperation: head.operation,
    });
    const place = { ns, seq, operation, tsMs, prevCommitSeq };
    const event = state.putObject(place, key, id, { version: new ChangeRow(version), ...fields }, head);
    events.push(event);
    if (event.object) results.push({ kind: 'object', json: event.object });
    results.push({ kind: 'lease', lease: holdLease(state, ns.number, id, lease) });
  });
  state.commit(ns, seq, tsMs, events.length);
  return {
    outcome: { kind: 'done', commitSeq: seq, results },
    changes: [{ ns: ns.name, commitSeq: seq, prevCommitSeq, tsMs, events, provenance }],
  };
}

function freeCandidates(
  { rows }: BatchState,
  { number }: OpenNamespace,
  { candidates }: ClaimCommand,
  tsMs: number,
): readonly Claimed[] {
  const free = new Map<string, Claimed>();
  for (const { id: text, commitSeq } of candidates) {
    const id = encodeUtf8(text);
    const key = headKey(number, id, 0, id.length);
    const row = rows.get(key);
    if (row === undefined) continue;
    const head = new HeadRow(row);
    const isDue = head.isLive(tsMs) && head.notBeforeMs <= tsMs;
    const isFree = isDue && head.commitSeq === commitSeq && !heldLease(rows, number, id, tsMs);
    if (isFree) free.set(text, { key, id, head });
  }
  return [...free.values()];
}
