import { Inject, Injectable } from '@nestjs/common';
import {
  type Call,
  type CallsCommand,
  CALLS_LEVEL,
  type CommandOutcome,
  mediaTypeOf,
  StateError,
} from '#contracts';
import type { Engine } from '#replication';
import { Authorizer, bodyTooLarge } from '../../auth';
import { SERVER_CONFIG, type ServerConfig } from '../../config';
import { invalidField, stateErrorOf, STATUS_TABLE, unsupportedMediaType } from '../../http/errors';
import type { ApiReply, ApiRequest } from '../../http/exchange';
import { CALLS_MEDIA_TYPE } from '../../http/stream-urls';
import { ServerMetrics } from '../../metrics';
import { ENGINE } from '../../replication';
import { noSuchObject, ObjectsService } from '../objects/objects.service';
import { refuseConditions } from '../requests/conditions';
import { idempotencyKeyOf } from '../requests/idempotency-key';
import { READ_FIELDS, ReadParameters, readOptions } from '../requests/parameters';
import { provenanceOf } from '../requests/provenance';
import { refuseParameters, typedParameters } from '../requests/validation';
import { rejection } from '../responses/responses';
import { WRITE_TIMEOUT } from '../writes/engine-writes';
import { joinResponses, splitCalls } from './call-frames';
import { ALONE, type CallEnd, endOfWrite, succeeded } from './call-responses';
import { idOf, type ReadWrite, readWrite, type WriteSource } from './read-call';
import { type OpenCall, SharedRequest } from './shared-request';

const CONDITIONS = ['if-match', 'if-none-match', 'if-resource', 'if-fence'] as const;
const OPEN_BRACE = 0x7b;

/** Takes the place of an invalid or denied write. It only decides a retry in which the write has become acceptable. */
const REFUSED: Call = { kind: 'write', operations: [], decided: { kind: 'skipped' } };

/** Runs the calls of a shared request: all gets with one read, or all writes with one command. */
@Injectable()
export class CallsService {
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    @Inject(SERVER_CONFIG) private readonly config: ServerConfig,
    private readonly authorizer: Authorizer,
    private readonly metrics: ServerMetrics,
    private readonly objects: ObjectsService,
  ) {}

  async run(request: ApiRequest, reply: ApiReply): Promise<void> {
    const parameters: ReadParameters = READ_FIELDS.read(typedParameters(request.query, ReadParameters));
    const startMs = performance.now();
    const shared = this.open(request);
    let failure: StateError | undefined;
    try {
      const gets = shared.calls.filter(({ head }) => head.op === 'get').length;
      if (gets === 0) await this.write(shared, reply);
      else if (gets === shared.calls.length) await this.read(shared, parameters);
      else throw invalidField('body', 'must have either only gets or only writes');
    } catch (error) {
      failure = stateErrorOf(error);
      throw error;
    } finally {
      this.report(shared, failure, (performance.now() - startMs) / 1_000);
    }
    reply.header('content-type', CALLS_MEDIA_TYPE).code(200).send(joinResponses(shared.ends()));
  }

  private open(request: ApiRequest): SharedRequest {
    if (this.engine.commandLevel < CALLS_LEVEL)
      throw new StateError(
        'unknown_route',
        'Calls can share a request once every node is upgraded. Send each call on its ordinary route.',
      );
    if (mediaTypeOf(request.headers['content-type'] ?? '') !== CALLS_MEDIA_TYPE)
      throw unsupportedMediaType([CALLS_MEDIA_TYPE]);
    refuseConditions(request.headers, CONDITIONS, 'does not apply to a shared request; set it in each call');
    return new SharedRequest(request, splitCalls(request.body as Buffer), this.authorizer);
  }

  private async read(shared: SharedRequest, parameters: ReadParameters): Promise<void> {
    const options = readOptions(parameters);
    const ids: string[] = [];
    const calls = shared.calls.filter((call) => {
      try {
        shared.authorize(call);
        const id = idOf(call.head);
        shared.count();
        ids.push(id);
      } catch (error) {
        call.end = shared.failure(error);
      }
      return call.end === undefined;
    });
    if (calls.length === 0) return;
    const { outcome, commitSeq } = await this.engine.read(
      { kind: 'objects', ns: shared.access.ns, ids },
      options,
    );
    if (outcome.kind === 'rejected' && outcome.code !== 'payload_too_large') throw rejection(outcome);
    let missing: CallEnd | undefined;
    for (const [at, call] of calls.entries()) {
      const json = outcome.kind === 'page' ? outcome.objects[at] : undefined;
      if (json === undefined) call.end = ALONE;
      else if (json[0] === OPEN_BRACE) call.end = succeeded(200, commitSeq, json);
      else call.end = missing ??= shared.failure(noSuchObject());
    }
  }

  private async write(shared: SharedRequest, reply: ApiReply): Promise<void> {
    const { request, access } = shared;
    refuseParameters(request);
    const idempotency = idempotencyKeyOf(request.headers, () => request.body as Buffer);
    const writes = this.readWrites(shared);
    if (writes.every((write) => write === undefined)) return;
    const calls = writes.map((write) => write?.call ?? REFUSED);
    const outcome = await this.commit(shared, { kind: 'calls', ns: access.ns, calls, idempotency });
    if (outcome.replayed) reply.header('idempotency-replayed', 'true');
    if (outcome.kind === 'rejected') throw rejection(outcome);
    const context = { access, requestId: request.id };
    for (const [at, call] of shared.calls.entries()) {
      const [write, result] = [writes[at], outcome.results[at]];
      if (result?.kind !== 'call') throw new Error('the engine returned no result for a call');
      if (write) call.end ??= endOfWrite(call.head, write, result.outcome, context);
    }
  }

  /** Returns `undefined` for each call that is invalid or denied, and sets its response. */
  private readWrites(shared: SharedRequest): readonly (ReadWrite | undefined)[] {
    const { request, access } = shared;
    const ofRequest = provenanceOf(request);
    const { 'x-actor': actor, traceparent } = request.headers;
    const source: WriteSource = {
      access,
      makeId: this.objects.makeId,
      provenanceOf: (headers) =>
        headers ? provenanceOf(request, { 'x-actor': actor, traceparent, ...headers }) : ofRequest,
      checkSize: (bytes) => {
        if (bytes > access.bodyLimitBytes) throw bodyTooLarge(access, this.config.maxBodyBytes);
      },
    };
    return shared.calls.map((call) => {
      try {
        shared.authorize(call);
        return counted(shared, readWrite(call.head, call.body, source));
      } catch (error) {
        call.end = shared.failure(error);
        return undefined;
      }
    });
  }

  /** On a nearly full disk, the deletions run without the calls that would add data. */
  private async commit(shared: SharedRequest, command: CallsCommand): Promise<CommandOutcome> {
    try {
      return await this.engine.write(command, WRITE_TIMEOUT);
    } catch (error) {
      const isFull = error instanceof StateError && error.code === 'storage_full';
      if (!isFull || !command.calls.some(onlyDeletes)) throw error;
      const calls = command.calls.map((call, at) => {
        if (onlyDeletes(call)) return call;
        (shared.calls[at] as OpenCall).end ??= shared.failure(error);
        return REFUSED;
      });
      return this.engine.write({ ...command, calls }, WRITE_TIMEOUT);
    }
  }

  /** Each call counts in the metrics and appears in the audit log like a request to its ordinary route. */
  private report({ request, calls }: SharedRequest, failure: StateError | undefined, seconds: number): void {
    const ofAll = failure && { status: STATUS_TABLE[failure.code].status, code: failure.code };
    request.calls = [];
    for (const { head, route, end } of calls) {
      const { status, code } = ofAll ?? end ?? ALONE;
      if (status === undefined) continue;
      this.metrics.ops.record(route.operation, code, seconds);
      request.calls.push({ route, id: head.id ?? undefined, status, code });
    }
  }
}

/** A write beyond a rate limit stays in the command, because an earlier attempt may have applied it. */
function counted(shared: SharedRequest, write: ReadWrite): ReadWrite {
  try {
    shared.count();
    return write;
  } catch (error) {
    if (!(error instanceof StateError)) throw error;
    const decided = {
      kind: 'rejected',
      code: error.code,
      detail: error.message,
      extras: error.extras,
    } as const;
    return { ...write, call: { ...write.call, decided } };
  }
}

function onlyDeletes(call: Call): boolean {
  return (
    call.kind === 'write' &&
    call !== REFUSED &&
    call.operations.every(({ op }) => op === 'delete' || op === 'check')
  );
}
