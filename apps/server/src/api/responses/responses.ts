import {
  type CommandOutcome,
  type CommitSeq,
  type Lease,
  type Operation,
  type OperationResult,
  StateError,
} from '#contracts';
import type { ReadResponse } from '#replication';
import { JSON_CONTENT_TYPE } from '../../http/json-text';
import type { ApiReply } from '../../pipeline';

const OPEN = Buffer.from('[');
const COMMA = Buffer.from(',');
const CLOSE = Buffer.from(']');
const FIRST_OBJECT = Buffer.from('[{"object":');
const NEXT_OBJECT = Buffer.from(',{"object":');

export function sendJson(reply: ApiReply, position: CommitSeq, json: Uint8Array | string): void {
  reply.header('content-type', JSON_CONTENT_TYPE).header('x-commit-seq', String(position)).send(json);
}

/** A response that covers several groups has no commit position, because each group counts its own. */
export function sendJsonOfGroups(reply: ApiReply, json: string): void {
  reply.header('content-type', JSON_CONTENT_TYPE).send(json);
}

/**
 * Sends an object's stored bytes unchanged. `position` is the current commit position, `version` the object's own.
 */
export function sendObject(
  reply: ApiReply,
  object: { readonly json: Uint8Array; readonly version: CommitSeq; readonly position: CommitSeq },
): void {
  sendJson(reply.header('etag', `"${object.version}"`), object.position, object.json);
}

export function sendDeleted(reply: ApiReply, position: CommitSeq): void {
  reply.code(204).header('x-commit-seq', String(position)).send();
}

type Done = Pick<Extract<CommandOutcome, { kind: 'done' }>, 'commitSeq' | 'results'>;

export function sendBatch(reply: ApiReply, operations: readonly Pick<Operation, 'id'>[], done: Done): void {
  sendJson(reply, done.commitSeq, batchJson(operations, done));
}

/** Joins the result of each operation of a batch: objects as their stored bytes, the others as small JSON objects. */
function batchJson(operations: readonly Pick<Operation, 'id'>[], { commitSeq, results }: Done): Buffer {
  const parts: Uint8Array[] = [Buffer.from(`{"commit_seq":${commitSeq},"results":[`)];
  results.forEach((result, index) => {
    if (index > 0) parts.push(COMMA);
    if (result.kind === 'object') return void parts.push(result.json);
    const id = operations[index]?.id;
    const version = result.kind === 'checked' ? result.commitSeq : commitSeq;
    const entry = result.kind === 'checked' ? { id, checked: true } : { id, deleted: true };
    parts.push(Buffer.from(JSON.stringify(version === 0 ? entry : { ...entry, commit_seq: version })));
  });
  parts.push(Buffer.from(']}'));
  return Buffer.concat(parts);
}

export function sendLease(reply: ApiReply, lease: Lease, position: CommitSeq): void {
  sendJson(reply, position, leaseJson(lease));
}

export function leaseJson({ key, owner, token, expiresAtMs }: Lease): string {
  return JSON.stringify({ key, owner, token, expires_at: new Date(expiresAtMs).toISOString() });
}

/** Sends claimed objects as their stored bytes, each with its lease. Responds with 204 if there are none. */
export function sendClaimed(reply: ApiReply, results: readonly OperationResult[], position: CommitSeq): void {
  if (results.length === 0) return sendDeleted(reply, position);
  const parts: Uint8Array[] = [];
  for (const result of results) {
    if (result.kind === 'object') parts.push(parts.length === 0 ? FIRST_OBJECT : NEXT_OBJECT, result.json);
    else if (result.kind === 'lease') parts.push(Buffer.from(`,"lease":${leaseJson(result.lease)}}`));
  }
  parts.push(CLOSE);
  sendJson(reply, position, Buffer.concat(parts));
}

/** Sends a page of a list or query as one JSON array, without parsing any object. */
export function sendPage(reply: ApiReply, { outcome, commitSeq }: ReadResponse): void {
  if (outcome.kind === 'rejected') throw rejection(outcome);
  if (outcome.kind !== 'page') throw new Error(`expected a page from the engine, got ${outcome.kind}`);
  const parts: Uint8Array[] = [OPEN];
  outcome.objects.forEach((object, index) => parts.push(...(index === 0 ? [object] : [COMMA, object])));
  parts.push(CLOSE);
  if (outcome.nextCursor !== undefined) reply.header('x-next-cursor', outcome.nextCursor);
  sendJson(reply, commitSeq, Buffer.concat(parts));
}

/** Converts a command or read that the state machine rejected into the client's error. */
export function rejection(outcome: {
  readonly code: StateError['code'];
  readonly detail: string;
  readonly extras?: StateError['extras'];
}): StateError {
  return new StateError(outcome.code, outcome.detail, outcome.extras);
}
