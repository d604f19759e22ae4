import {
  type CommandOutcome,
  type CommitSeq,
  type Lease,
  type Operation,
  type OperationResult,
  StateError,
} from '#contracts';
import type { ReadResponse } from '#replication';
import type { ApiReply } from '../../http/exchange';

export const JSON_CONTENT_TYPE = 'application/json; charset=utf-8';
const OPEN = Buffer.from('[');
const COMMA = Buffer.from(',');
const CLOSE = Buffer.from(']');
const FIRST_OBJECT = Buffer.from('[{"object":');
const NEXT_OBJECT = Buffer.from(',{"object":');

/**
 * Sends an object's stored bytes unchanged. `position` is the current commit position, `version` the object's own.
 */
export function sendObject(
  reply: ApiReply,
  object: { readonly json: Uint8Array; readonly version: CommitSeq; readonly position: CommitSeq },
): void {
  reply.header('content-type', JSON_CONTENT_TYPE);
  reply.header('etag', `"${object.version}"`);
  reply.header('x-commit-seq', String(object.position));
  // 200 also for POST, where Nest defaults to 201, because a put can replace an object.
  reply.code(200).send(object.json);
}

export function sendDeleted(reply: ApiReply, position: CommitSeq): void {
  reply.code(204).header('x-commit-seq', String(position)).send();
}

type Done = Pick<Extract<CommandOutcome, { kind: 'done' }>, 'commitSeq' | 'results'>;

export function sendBatch(reply: ApiReply, operations: readonly Operation[], done: Done): void {
  reply.header('content-type', JSON_CONTENT_TYPE);
  reply.header('x-commit-seq', String(done.commitSeq));
  reply.code(200).send(batchJson(operations, done));
}

/** Sends only the commit position of a batch. */
export function sendMinimalBatch(reply: ApiReply, position: CommitSeq): void {
  reply.header('content-type', JSON_CONTENT_TYPE);
  reply.header('x-commit-seq', String(position));
  reply.code(200).send(`{"commit_seq":${position}}`);
}

/** Joins the result of each operation of a batch: objects as their stored bytes, the others as small JSON objects. */
export function batchJson(operations: readonly Operation[], { commitSeq, results }: Done): Buffer {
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
  reply.header('content-type', JSON_CONTENT_TYPE);
  reply.header('x-commit-seq', String(position));
  reply.code(200).send(leaseJson(lease));
}

function leaseJson({ key, owner, token, expiresAtMs }: Lease): string {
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
  reply.header('content-type', JSON_CONTENT_TYPE);
  reply.header('x-commit-seq', String(position));
  reply.code(200).send(Buffer.concat(parts));
}

/** Sends a page of a list or query as one JSON array, without parsing any object. */
export function sendPage(reply: ApiReply, { outcome, commitSeq }: ReadResponse): void {
  if (outcome.kind === 'rejected') throw rejection(outcome);
  if (outcome.kind !== 'page') throw new Error(`expected a page from the engine, got ${outcome.kind}`);
  const parts: Uint8Array[] = [OPEN];
  outcome.objects.forEach((object, index) => parts.push(...(index === 0 ? [object] : [COMMA, object])));
  parts.push(CLOSE);
  reply.header('content-type', JSON_CONTENT_TYPE);
  reply.header('x-commit-seq', String(commitSeq));
  if (outcome.nextCursor !== undefined) reply.header('x-next-cursor', outcome.nextCursor);
  reply.code(200).send(Buffer.concat(parts));
}

/** Converts a command or read that the state machine rejected into the client's error. */
export function rejection(outcome: {
  readonly code: StateError['code'];
  readonly detail: string;
  readonly extras?: StateError['extras'];
}): StateError {
  return new StateError(outcome.code, outcome.detail, outcome.extras);
}
