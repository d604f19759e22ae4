import { Inject, Injectable } from '@nestjs/common';
import { monotonicFactory } from 'ulid';
import { LIMITS, mediaTypeOf, StateError } from '#contracts';
import type { Engine } from '#replication';
import { accessOf } from '../../auth';
import type { ApiReply, ApiRequest } from '../../http/exchange';
import { checkId, pathParameter } from '../../http/identifiers';
import { ENGINE } from '../../replication';
import { preconditionsOf } from '../requests/conditions';
import {
  GET_FIELDS,
  GetParameters,
  type ListParameters,
  momentOf,
  type PageParameters,
  type PrefixParameters,
  type ReadParameters,
  readOptions,
} from '../requests/parameters';
import { typedParameters } from '../requests/validation';
import { rejection, sendDeleted, sendObject, sendPage } from '../responses/responses';
import { type Done, EngineWrites } from '../writes/engine-writes';
import { PATCH_MEDIA_TYPES, readPatch, readPutObject } from './read-object';

/** Converts object requests into engine commands and reads, and sends the responses. */
@Injectable()
export class ObjectsService {
  /** Batches use it too, so that all generated ids of this node increase. */
  readonly makeId = monotonicFactory();

  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    private readonly writes: EngineWrites,
  ) {}

  /** Handles `POST` (the id is in the body or generated) and `PUT` (the id is in the path). */
  async put(request: ApiRequest, reply: ApiReply, pathId?: string): Promise<void> {
    let isIdGenerated = false;
    const operation = readPutObject(request.body, {
      pathId: pathId === undefined ? undefined : checkId(pathId),
      makeId: () => {
        isIdGenerated = true;
        return this.makeId();
      },
      preconditions: preconditionsOf(request.headers),
    });
    const requested = isIdGenerated ? { ...operation, id: '' } : operation;
    await this.writes.write({ request, reply }, sendWritten, [operation], [requested]);
  }

  async get(request: ApiRequest, reply: ApiReply): Promise<void> {
    const parameters: GetParameters = GET_FIELDS.read(typedParameters(request.query, GetParameters));
    const at = momentOf(parameters);
    const { ns } = accessOf(request);
    const id = checkId(pathParameter(request.params, 'id'));
    const options = readOptions(parameters);
    const { outcome, commitSeq } = await this.engine.read(
      at === undefined ? { kind: 'get', ns, id } : { kind: 'get', ns, id, at },
      options,
    );
    if (outcome.kind === 'rejected') throw rejection(outcome);
    if (outcome.kind !== 'object') throw noSuchObject();
    sendObject(reply, { json: outcome.json, version: outcome.commitSeq, position: commitSeq });
  }

  async getMany(
    ids: readonly string[],
    parameters: ReadParameters,
    { request, reply }: { readonly request: ApiRequest; readonly reply: ApiReply },
  ): Promise<void> {
    const { ns } = accessOf(request);
    sendPage(reply, await this.engine.read({ kind: 'objects', ns, ids }, readOptions(parameters)));
  }

  async prefixes(parameters: PrefixParameters, request: ApiRequest, reply: ApiReply): Promise<void> {
    const { prefix = '', delimiter = '/', limit = LIMITS.pageRowsDefault, cursor } = parameters;
    const { ns } = accessOf(request);
    const page = { kind: 'segments', ns, prefix, delimiter, limit, cursor } as const;
    sendPage(reply, await this.engine.read(page, readOptions(parameters)));
  }

  async delete(request: ApiRequest, reply: ApiReply): Promise<void> {
    const id = checkId(pathParameter(request.params, 'id'));
    const { ifMatch, ifNoneMatch } = preconditionsOf(request.headers);
    const operation = { op: 'delete', id, ifMatch, ifNoneMatch } as const;
    await this.writes.write({ request, reply }, (to, done) => sendDeleted(to, done.commitSeq), [operation]);
  }

  async patch(request: ApiRequest, reply: ApiReply): Promise<void> {
    const id = checkId(pathParameter(request.params, 'id'));
    const isMerge = mediaTypeOf(request.headers['content-type'] ?? '') !== PATCH_MEDIA_TYPES.json;
    const format = isMerge ? 'merge' : 'json';
    const patchJson = readPatch(format, request.body);
    const limitBytes = accessOf(request).bodyLimitBytes;
    const { ifMatch, ifNoneMatch } = preconditionsOf(request.headers);
    const operation = { op: 'patch', id, format, patchJson, limitBytes, ifMatch, ifNoneMatch } as const;
    await this.writes.write({ request, reply }, sendWritten, [operation]);
  }

  async list(parameters: ListParameters, request: ApiRequest, reply: ApiReply): Promise<void> {
    const page = await this.engine.read(
      {
        kind: 'list',
        ns: accessOf(request).ns,
        at: momentOf(parameters),
        prefix: parameters.prefix,
        limit: parameters.limit ?? LIMITS.pageRowsDefault,
        cursor: parameters.cursor,
      },
      readOptions(parameters),
    );
    sendPage(reply, page);
  }

  async history(parameters: PageParameters, request: ApiRequest, reply: ApiReply): Promise<void> {
    const page = await this.engine.read(
      {
        kind: 'history',
        ns: accessOf(request).ns,
        id: checkId(pathParameter(request.params, 'id')),
        limit: parameters.limit ?? LIMITS.pageRowsDefault,
        cursor: parameters.cursor,
      },
      readOptions(parameters),
    );
    sendPage(reply, page);
  }
}

function sendWritten(reply: ApiReply, { commitSeq, results }: Done): void {
  const result = results[0];
  if (result?.kind !== 'object') throw new Error('the engine returned no object for a put or patch');
  sendObject(reply, { json: result.json, version: commitSeq, position: commitSeq });
}

export function noSuchObject(): StateError {
  return new StateError('not_found', 'No object has this id. Check the id and the namespace.');
}
