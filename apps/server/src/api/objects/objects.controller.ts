import { Controller, Inject } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { LIMITS, mediaTypeOf, StateError } from '#contracts';
import type { Engine } from '#replication';
import { invalidField } from '../../http/errors';
import { checkId, pathParameter } from '../../http/identifiers';
import type { ApiReply, ApiRequest } from '../../pipeline';
import { ENGINE } from '../../replication';
import { Route } from '../openapi';
import { preconditionsOf } from '../requests/conditions';
import {
  GetParameters,
  ListParameters,
  momentOf,
  NoParameters,
  PageParameters,
  PrefixParameters,
  readOptions,
  ReadParameters,
  WRITE_ERRORS,
  WRITE_HEADERS,
} from '../requests/parameters';
import { rejection, sendDeleted, sendObject, sendPage } from '../responses/responses';
import { type Done, EngineWrites } from '../writes/engine-writes';
import { ObjectView, VersionView, WrittenView } from './object.view';
import { GetObjectsDto, JsonPatchOperationDto, MergePatchDto, PutObjectDto } from './objects.dto';
import { PATCH_MEDIA_TYPES, putOf, readPatch } from './read-object';

/** One for all requests, because creating an error takes longer than the read. */
const NO_SUCH_OBJECT = new StateError('not_found', 'No object has this id. Check the id and the namespace.');

@ApiTags('objects')
@Controller()
export class ObjectsController {
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    private readonly writes: EngineWrites,
  ) {}

  @Route('POST /v1/:ns/objects', {
    capability: 'PUT',
    metric: 'put',
    isOnChannels: true,
    body: PutObjectDto,
    query: NoParameters,
    summary: 'Create or replace an object; the id is generated if omitted',
    response: WrittenView,
    headers: WRITE_HEADERS,
    errors: WRITE_ERRORS,
  })
  async create(request: ApiRequest<PutObjectDto>, reply: ApiReply): Promise<void> {
    const put = putOf(request.body, request.body.id ?? '', preconditionsOf(request.headers));
    sendWritten(reply, await this.writes.write(request, reply, [put]));
  }

  @Route('PUT /v1/:ns/objects/:id', {
    capability: 'PUT',
    metric: 'put',
    isOnChannels: true,
    body: PutObjectDto,
    query: NoParameters,
    summary: 'Create or replace an object',
    response: WrittenView,
    headers: WRITE_HEADERS,
    errors: WRITE_ERRORS,
  })
  async put(request: ApiRequest<PutObjectDto>, reply: ApiReply): Promise<void> {
    const id = idOf(request);
    if ((request.body.id ?? id) !== id)
      throw invalidField('id', 'must match the id in the path, or be omitted');
    const put = putOf(request.body, id, preconditionsOf(request.headers));
    sendWritten(reply, await this.writes.write(request, reply, [put]));
  }

  @Route('PATCH /v1/:ns/objects/:id', {
    capability: 'PUT',
    metric: 'patch',
    isOnChannels: true,
    mediaTypes: Object.values(PATCH_MEDIA_TYPES),
    query: NoParameters,
    summary: 'Change parts of an object; the patch applies to its current version',
    response: WrittenView,
    patches: { merge: MergePatchDto, json: JsonPatchOperationDto },
    headers: WRITE_HEADERS,
    errors: [...WRITE_ERRORS, 'not_found', 'conflict'],
  })
  async patch(request: ApiRequest, reply: ApiReply): Promise<void> {
    const { access, headers } = request;
    const id = idOf(request);
    const format = mediaTypeOf(headers['content-type'] ?? '') === PATCH_MEDIA_TYPES.json ? 'json' : 'merge';
    const patchJson = readPatch(format, request.body);
    const patch = {
      op: 'patch',
      id,
      format,
      patchJson,
      limitBytes: access.bodyLimitBytes,
      ...preconditionsOf(headers),
    } as const;
    sendWritten(reply, await this.writes.write(request, reply, [patch]));
  }

  @Route('GET /v1/:ns/objects/:id', {
    capability: 'GET',
    metric: 'get',
    isOnChannels: true,
    query: GetParameters,
    summary: 'Get an object',
    response: ObjectView,
    errors: ['not_found', 'compacted'],
  })
  async get(request: ApiRequest<unknown, GetParameters>, reply: ApiReply): Promise<void> {
    const { access, query, sharing } = request;
    const id = idOf(request);
    const { outcome, commitSeq } = await (sharing
      ? sharing.get(id)
      : this.engine.read(
          { kind: 'get', ns: access.ns, id, at: momentOf(query) },
          readOptions(access, query),
        ));
    if (outcome.kind === 'rejected') throw rejection(outcome);
    if (outcome.kind !== 'object') throw NO_SUCH_OBJECT;
    sendObject(reply, { json: outcome.json, version: outcome.commitSeq, position: commitSeq });
  }

  @Route('POST /v1/:ns/get', {
    capability: 'GET',
    metric: 'get_many',
    body: GetObjectsDto,
    query: ReadParameters,
    summary: 'Get several objects by their ids; the response has null for each id without an object',
    response: ObjectView,
    isArray: true,
    hasNulls: true,
  })
  async getMany(
    { access, body, query }: ApiRequest<GetObjectsDto, ReadParameters>,
    reply: ApiReply,
  ): Promise<void> {
    sendPage(
      reply,
      await this.engine.read({ kind: 'objects', ns: access.ns, ids: body.ids }, readOptions(access, query)),
    );
  }

  @Route('GET /v1/:ns/prefixes', {
    capability: 'GET',
    metric: 'prefixes',
    query: PrefixParameters,
    summary: 'List the distinct next segments of ids: the text between the prefix and the next delimiter',
    isArray: true,
  })
  async prefixes({ access, query }: ApiRequest<unknown, PrefixParameters>, reply: ApiReply): Promise<void> {
    const { prefix = '', delimiter = '/', limit = LIMITS.pageRowsDefault, cursor } = query;
    const page = { kind: 'segments', ns: access.ns, prefix, delimiter, limit, cursor } as const;
    sendPage(reply, await this.engine.read(page, readOptions(access, query)));
  }

  @Route('GET /v1/:ns/objects/:id/history', {
    capability: 'GET',
    metric: 'history',
    query: PageParameters,
    summary: 'List the versions of an object, newest first; deletions count as versions',
    response: VersionView,
    isArray: true,
  })
  async history(request: ApiRequest<unknown, PageParameters>, reply: ApiReply): Promise<void> {
    const { limit = LIMITS.pageRowsDefault, cursor } = request.query;
    const page = { kind: 'history', ns: request.access.ns, id: idOf(request), limit, cursor } as const;
    sendPage(reply, await this.engine.read(page, readOptions(request.access, request.query)));
  }

  @Route('DELETE /v1/:ns/objects/:id', {
    capability: 'DELETE',
    metric: 'delete',
    isOnChannels: true,
    query: NoParameters,
    summary: 'Delete an object',
    status: 204,
    headers: WRITE_HEADERS,
    errors: ['not_found', ...WRITE_ERRORS],
  })
  async delete(request: ApiRequest, reply: ApiReply): Promise<void> {
    const deletion = { op: 'delete', id: idOf(request), ...preconditionsOf(request.headers) } as const;
    sendDeleted(reply, (await this.writes.write(request, reply, [deletion])).commitSeq);
  }

  @Route('GET /v1/:ns/objects', {
    capability: 'GET',
    metric: 'list',
    query: ListParameters,
    summary: 'List objects in id order',
    response: ObjectView,
    isArray: true,
  })
  async list({ access, query }: ApiRequest<unknown, ListParameters>, reply: ApiReply): Promise<void> {
    const { prefix, limit = LIMITS.pageRowsDefault, cursor } = query;
    const page = { kind: 'list', ns: access.ns, at: momentOf(query), prefix, limit, cursor } as const;
    sendPage(reply, await this.engine.read(page, readOptions(access, query)));
  }
}

function idOf({ params }: ApiRequest): string {
  return checkId(pathParameter(params, 'id'));
}

function sendWritten(reply: ApiReply, { commitSeq, results }: Done): void {
  const result = results[0];
  if (result?.kind !== 'object') throw new Error('the engine returned no object for a put or patch');
  sendObject(reply, { json: result.json, version: commitSeq, position: commitSeq });
}
