import { isUtf8 } from 'node:buffer';
import { hash } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import { Inject, Injectable } from '@nestjs/common';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { encodeClaimRequest, encodeCommand } from '#codec';
import {
  type ClaimRequest,
  type ClientCommand,
  type CommandOutcome,
  type CommitSeq,
  commitSeq,
  type ErasureFilter,
  type Fence,
  type IdempotencyKey,
  type LeaseCommand,
  LIMITS,
  type Operation,
  type OperationResult,
  type Preconditions,
  type RemoveCommand,
  RETRIES_LEVEL,
  StateError,
  type WriteCommand,
} from '#contracts';
import type { Engine } from '#replication';
import { parseJsonPatch } from '#state-machine';
import { type Access, accessOf, type CapabilityOperation } from '../../auth';
import { invalidField } from '../../http/errors';
import { checkId } from '../../http/identifiers';
import { ENGINE } from '../../replication';
import { rejection } from '../responses/responses';
import { UNKNOWN_FIELD } from '../requests/validation';
import { provenanceOf } from '../requests/provenance';

/** After this time, a client receives `timeout`, because the outcome is unknown. */
export const WRITE_TIMEOUT = { timeoutMs: 10_000 } as const;

/** The result of deleting the objects that a query has found. */
export interface Removed {
  readonly deleted: number;
  readonly commitSeq: CommitSeq;
  /** Whether further objects match. */
  readonly more: boolean;
  /** Whether this is the result of an earlier request with the same idempotency key. */
  readonly isReplayed: boolean;
}

type Done = Extract<CommandOutcome, { kind: 'done' }>;

/** Sends client commands to the engine, with the conditions from the request headers. */
@Injectable()
export class EngineWrites {
  constructor(@Inject(ENGINE) private readonly engine: Engine) {}

  /**
   * Writes and returns the results; throws the rejection of the state machine. `requested` holds the operations as
   * the client sent them, without generated ids, so that a retry with other generated ids still matches its
   * idempotency record.
   */
  async write(
    exchange: { readonly request: FastifyRequest; readonly reply: FastifyReply },
    operations: readonly Operation[],
    requested: readonly Operation[] = operations,
  ): Promise<Done> {
    refuseParameters(exchange.request);
    const access = accessOf(exchange.request);
    const { ns } = access;
    const { headers } = exchange.request;
    const granted = grantedOperations(access, operations);
    const command: WriteCommand = {
      kind: 'write',
      ns,
      operations: granted,
      idempotency: idempotencyOf(headers, { kind: 'write', ns, operations: requested }),
      fence: fenceOf(headers),
      provenance: provenanceOf(exchange.request),
    };
    const outcome = await this.run(exchange.reply, command);
    if (outcome.kind === 'rejected') throw rejectionOf(outcome, operations, granted, ns);
    return { kind: 'done', commitSeq: outcome.commitSeq, results: visibleResults(access, outcome) };
  }

  async lease(
    { request, reply }: { readonly request: FastifyRequest; readonly reply: FastifyReply },
    lease: Omit<LeaseCommand, 'kind' | 'ns'>,
  ): Promise<Done> {
    refuseParameters(request);
    const command: LeaseCommand = { kind: 'lease', ns: accessOf(request).ns, ...lease };
    const idempotency = idempotencyOf(request.headers, command);
    const outcome = await this.run(reply, { ...command, idempotency });
    if (outcome.kind === 'rejected') throw rejection(outcome);
    return outcome;
  }

  /**
   * Deletes objects or streams that a read has found. `requested` describes the client's request for its idempotency
   * record. A request that consists of several `part`s numbers them from 0.
   */
  async remove(
    { request, reply }: { readonly request: FastifyRequest; readonly reply: FastifyReply },
    found: Omit<RemoveCommand, 'kind'>,
    { requested, part }: { readonly requested: string; readonly part: number },
  ): Promise<Removed> {
    refuseParameters(request);
    const { headers } = request;
    const whole = idempotencyKeyOf(headers, () => Buffer.from(requested));
    // No client can send a key with a line break, so these keys belong to the parts alone.
    const idempotency = whole && part > 0 ? { ...whole, key: `${whole.key}\n${part}` } : whole;
    const outcome = await this.run(reply, {
      kind: 'remove',
      ...found,
      idempotency,
      fence: fenceOf(headers),
      provenance: provenanceOf(request),
    });
    if (outcome.kind === 'rejected') throw rejection(outcome);
    const [result] = outcome.results;
    if (result?.kind !== 'removed') throw new Error('the engine returned no result for a deletion');
    return {
      deleted: result.count,
      commitSeq: outcome.commitSeq,
      more: result.hasMore,
      isReplayed: outcome.replayed === true,
    };
  }

  /** Starts an erasure, and returns its id. */
  async erase(
    { request, reply }: { readonly request: FastifyRequest; readonly reply: FastifyReply },
    filter: ErasureFilter,
  ): Promise<CommitSeq> {
    refuseParameters(request);
    const given = idempotencyKeyOf(request.headers, () => Buffer.from(JSON.stringify(filter)));
    const digestsKeys = this.engine.commandLevel >= RETRIES_LEVEL || undefined;
    // The record outlives the erasure, and its key may name the erased person.
    const idempotency = given && !digestsKeys ? { ...given, key: `\n${hash('sha256', given.key)}` } : given;
    const { ns } = accessOf(request);
    const outcome = await this.run(reply, {
      kind: 'erasure',
      ns,
      filter,
      digestsKeys,
      idempotency,
      provenance: provenanceOf(request),
    });
    if (outcome.kind === 'rejected') throw rejection(outcome);
    return outcome.commitSeq;
  }

  /** Applies the changes of a fork. The results are empty if another write came first. */
  async merge(
    { request, reply }: { readonly request: FastifyRequest; readonly reply: FastifyReply },
    planned: Pick<WriteCommand, 'ns' | 'operations' | 'merge'>,
    requested: string,
  ): Promise<Done> {
    const outcome = await this.run(reply, {
      kind: 'write',
      idempotency: idempotencyKeyOf(request.headers, () => Buffer.from(requested)),
      fence: fenceOf(request.headers),
      provenance: provenanceOf(request),
      ...planned,
    });
    if (outcome.kind === 'rejected') throw rejection(outcome);
    return outcome;
  }

  /** Claims objects; the results are empty if there was none. `signal` ends a wait for objects. */
  async claim(
    { request, reply }: { readonly request: FastifyRequest; readonly reply: FastifyReply },
    claim: ClaimRequest,
    signal: AbortSignal,
  ): Promise<Done> {
    refuseParameters(request);
    const idempotency = idempotencyKeyOf(request.headers, () => encodeClaimRequest({ ...claim, waitMs: 0 }));
    const outcome = await this.engine.claim(
      { ...claim, idempotency, provenance: provenanceOf(request) },
      { ...WRITE_TIMEOUT, signal },
    );
    if (outcome.replayed) reply.header('idempotency-replayed', 'true');
    if (outcome.kind === 'rejected') throw rejection(outcome);
    return outcome;
  }

  private async run(reply: FastifyReply, command: ClientCommand): Promise<CommandOutcome> {
    const outcome = await this.engine.write(command, WRITE_TIMEOUT);
    if (outcome.replayed) reply.header('idempotency-replayed', 'true');
    return outcome;
  }
}

/** Writes have no query parameters. */
export function refuseParameters({ query }: FastifyRequest): void {
  for (const name in query as object) throw invalidField(name, UNKNOWN_FIELD);
}

/** 0 is accepted but matches no lease, like any other stale token. */
const TOKEN = /^(?:0|[1-9]\d{0,15})$/;

/** Reads the lease condition of a write from `If-Resource` and `If-Fence`. */
function fenceOf(headers: IncomingHttpHeaders): Fence | undefined {
  const resource = resourceOf(headers);
  const token = headers['if-fence'];
  if (resource === undefined && token === undefined) return undefined;
  if (typeof resource !== 'string')
    throw invalidField('if-resource', 'must be sent once, together with if-fence');
  if (typeof token !== 'string')
    throw invalidField('if-fence', 'must be sent once, together with if-resource');
  const value = TOKEN.test(token) ? Number(token) : NaN;
  if (!Number.isSafeInteger(value)) throw invalidField('if-fence', 'must be the fencing token of a lease');
  return { key: checkId(resource, 'if-resource'), token: value };
}

/** HTTP removes spaces at the ends of a header, so such a key needs `If-Resource-Encoded`. */
function resourceOf(headers: IncomingHttpHeaders): string | undefined {
  const { 'if-resource': plain, 'if-resource-encoded': encoded } = headers;
  if (encoded === undefined) return plain === undefined ? undefined : textOf(String(plain));
  if (plain !== undefined) throw invalidField('if-resource-encoded', 'cannot be combined with if-resource');
  try {
    return decodeURIComponent(textOf(String(encoded)));
  } catch {
    throw invalidField('if-resource-encoded', 'must be UTF-8 with percent-encoding');
  }
}

/** Decodes a header as UTF-8. Node exposes header bytes as Latin-1, but lease keys are UTF-8. */
function textOf(header: string): string {
  const bytes = Buffer.from(header, 'latin1');
  if (!isUtf8(bytes)) throw invalidField('if-resource', 'must be valid UTF-8');
  return bytes.toString('utf8');
}

const VISIBLE = /^[ -~]+$/;

/**
 * Reads the `Idempotency-Key` and adds a fingerprint of the command. The fingerprint covers the operations and their
 * conditions. It excludes the fence, because a new lease holder that resumes the work has a new token. It also
 * excludes body size limits, because they depend on the token, the namespace and the node and can change between
 * retries.
 */
function idempotencyOf(headers: IncomingHttpHeaders, command: ClientCommand): IdempotencyKey | undefined {
  return idempotencyKeyOf(headers, () => encodeCommand(withoutLimits(command), 0));
}

/** Reads the `Idempotency-Key` and adds a digest of the request's content. */
export function idempotencyKeyOf(
  headers: IncomingHttpHeaders,
  content: () => Uint8Array,
): IdempotencyKey | undefined {
  const key = headers['idempotency-key'];
  if (key === undefined) return undefined;
  const isKey = typeof key === 'string' && VISIBLE.test(key) && key.length <= LIMITS.idempotencyKeyCharacters;
  if (!isKey)
    throw invalidField(
      'idempotency-key',
      `must be 1 to ${LIMITS.idempotencyKeyCharacters} visible ASCII characters`,
    );
  return { key, fingerprint: hash('sha256', content(), 'base64url') };
}

function withoutLimits(command: ClientCommand): ClientCommand {
  if (command.kind !== 'write') return command;
  const operations = command.operations.map((operation) =>
    operation.op === 'patch' ? { ...operation, limitBytes: 0 } : operation,
  );
  return { ...command, operations };
}

const NO_PRECONDITIONS: Preconditions = {};
/** A gateway that compresses a response marks its ETag as weak. It still names exactly one version. */
const ETAG = /^(?:W\/)?"(\d{1,16})"$/;

/** Reads the conditions of a write from `If-Match` and `If-None-Match` (RFC 9110, section 13.1). */
export function preconditionsOf(headers: IncomingHttpHeaders): Preconditions {
  const ifMatch = headers['if-match'];
  const ifNoneMatch = headers['if-none-match'];
  if (ifMatch === undefined && ifNoneMatch === undefined) return NO_PRECONDITIONS;
  if (ifMatch !== undefined && ifNoneMatch !== undefined) {
    throw new StateError('invalid_request', 'If-Match and If-None-Match cannot be combined. Send only one.');
  }
  if (ifNoneMatch !== undefined) {
    if (ifNoneMatch.trim() === '*') return { ifNoneMatch: true };
    throw invalidField('if-none-match', 'must be * on a write');
  }
  const value = Number(ETAG.exec(ifMatch?.trim() ?? '')?.[1] ?? NaN);
  if (Number.isSafeInteger(value)) return { ifMatch: commitSeq(value) };
  throw invalidField('if-match', 'must be one commit_seq in quotes, for example "12"');
}

/** Rejects conditions that a request does not support. Ignoring one could apply a write that it should prevent. */
export function refuseConditions(
  headers: IncomingHttpHeaders,
  names: readonly ('if-match' | 'if-none-match' | 'if-resource' | 'if-fence')[],
  reason: string,
): void {
  const given = names.find((name) => headers[name] !== undefined);
  if (given !== undefined) throw invalidField(given, reason);
  if (names.includes('if-resource') && 'if-resource-encoded' in headers)
    throw invalidField('if-resource-encoded', reason);
}

type Grants = ReadonlySet<string>;
type Rejection = Extract<CommandOutcome, { kind: 'rejected' }>;

/**
 * Checks the permissions of each operation, in addition to the `PUT` that the route requires. A put with a time to
 * live eventually deletes the object it replaces. Without `DELETE`, such a put may only create: the returned
 * operation has that condition, which is checked when the write is applied.
 */
export function grantedOperations(
  { ns, capability }: Access,
  operations: readonly Operation[],
): readonly Operation[] {
  if (!capability) return operations;
  const grants = capability.operations;
  for (const operation of operations) {
    const missing = neededFor(operation, grants).find((needed) => !grants.has(needed));
    if (missing !== undefined) throw denied(missing, ns);
  }
  if (grants.has('DELETE')) return operations;
  return operations.map((operation) =>
    operation.op === 'put' && operation.ttlSeconds !== undefined && !operation.ifNoneMatch
      ? { ...operation, ifNoneMatch: true }
      : operation,
  );
}

function neededFor(operation: Operation, grants: Grants): readonly CapabilityOperation[] {
  switch (operation.op) {
    case 'put':
      return operation.ttlSeconds !== undefined && operation.ifMatch !== undefined
        ? ['PUT', 'DELETE']
        : ['PUT'];
    case 'patch':
      if (grants.has('GET') && grants.has('DELETE')) return ['PUT'];
      return operation.format === 'merge'
        ? ['PUT', ...(expires(JSON.parse(operation.patchJson)) ? (['DELETE'] as const) : [])]
        : ['PUT', ...neededForJsonPatch(JSON.parse(operation.patchJson))];
    case 'delete':
      return ['DELETE'];
    case 'check':
      return ['GET'];
  }
}

/**
 * Returns the permissions for a JSON Patch. The success of `test`, `copy` and `move` reveals values of the object, so
 * they require `GET`.
 */
function neededForJsonPatch(patch: unknown): readonly CapabilityOperation[] {
  const parsed = parseJsonPatch(patch);
  if (parsed.kind === 'malformed') throw new Error('malformed JSON Patch after successful validation');
  return parsed.operations.flatMap((operation): readonly CapabilityOperation[] => {
    const [member] = operation.path;
    const mayExpire = member === undefined || member === 'ttl_seconds';
    switch (operation.op) {
      case 'remove':
        return [];
      case 'test':
        return ['GET'];
      case 'copy':
      case 'move':
        return mayExpire ? ['GET', 'DELETE'] : ['GET'];
      case 'add':
      case 'replace': {
        const fields = member === undefined ? operation.value : { ttl_seconds: operation.value };
        return mayExpire && expires(fields) ? ['DELETE'] : [];
      }
    }
  });
}

function expires(fields: unknown): boolean {
  const { ttl_seconds: ttlSeconds = null } = (fields ?? {}) as { readonly ttl_seconds?: unknown };
  return ttlSeconds !== null;
}

/**
 * Converts a rejected write into its error. If a condition added by {@link grantedOperations} failed, the token lacks
 * `DELETE`.
 */
export function rejectionOf(
  { code, detail, extras }: Rejection,
  requested: readonly Operation[],
  granted: readonly Operation[],
  ns: string,
): StateError {
  const failed =
    requested.length === 1 ? 0 : requested.findIndex((_, at) => extras?.errors?.[0]?.field === `ops[${at}]`);
  return code === 'precondition_failed' && granted[failed] !== requested[failed]
    ? denied('DELETE', ns)
    : new StateError(code, detail, extras);
}

export function denied(operation: CapabilityOperation, ns: string): StateError {
  const reason =
    operation === 'DELETE'
      ? ' Setting a time to live on an existing object requires it too; a patch without ttl_seconds renews the current one.'
      : '';
  return new StateError(
    'operation_denied',
    `The token does not grant the operation ${operation} on the namespace ${ns}. Use a token whose ops claim contains it.${reason}`,
  );
}

const AFTER_ID = Buffer.from(',"ns":"');

/** Filters the results for a token. Without `GET`, it receives only the ids and versions of the objects it wrote. */
export function visibleResults(
  { ns, capability }: Access,
  { commitSeq, results }: Extract<CommandOutcome, { kind: 'done' }>,
): readonly OperationResult[] {
  if (!capability || capability.operations.has('GET')) return results;
  return results.map((result) => {
    if (result.kind !== 'object') return result;
    // The id is the first field and its quotes are escaped, so it cannot contain these bytes.
    const json = Buffer.from(result.json.buffer, result.json.byteOffset, result.json.length);
    const id = json.toString('utf8', 0, json.indexOf(AFTER_ID));
    return { kind: 'object', json: Buffer.from(`${id},"ns":"${ns}","commit_seq":${commitSeq}}`) };
  });
}
