import { Module } from '@nestjs/common';
import type { ChannelHandlers } from '../../edge/channels/channel-requests';
import { pathParameter } from '../../http/identifiers';
import { BatchModule } from '../batch/batch.module';
import { BatchService } from '../batch/batch.service';
import { CallsModule } from '../calls/calls.module';
import { CallsService } from '../calls/calls.service';
import { ObjectsModule } from '../objects/objects.module';
import { ObjectsService } from '../objects/objects.service';
import { QueryModule } from '../query/query.module';
import { QueryService } from '../query/query.service';

export const CHANNEL_HANDLERS = Symbol('CHANNEL_HANDLERS');

/** The routes that channels serve: the frequent ones, whose responses are short-lived. */
function handlersOf(
  objects: ObjectsService,
  batches: BatchService,
  queries: QueryService,
  calls: CallsService,
): ChannelHandlers {
  return {
    'GET /v1/:ns/objects/:id': (request, reply) => objects.get(request, reply),
    'PUT /v1/:ns/objects/:id': (request, reply) =>
      objects.put(request, reply, pathParameter(request.params, 'id')),
    'POST /v1/:ns/batch': (request, reply) => batches.batch(request, reply),
    'POST /v1/:ns/query': (request, reply) => queries.query(request, reply),
    'POST /v1/:ns/calls': (request, reply) => calls.run(request, reply),
    'POST /v1/:ns/objects': (request, reply) => objects.put(request, reply),
    'PATCH /v1/:ns/objects/:id': (request, reply) => objects.patch(request, reply),
    'DELETE /v1/:ns/objects/:id': (request, reply) => objects.delete(request, reply),
  };
}

@Module({
  imports: [ObjectsModule, BatchModule, QueryModule, CallsModule],
  providers: [
    {
      provide: CHANNEL_HANDLERS,
      useFactory: handlersOf,
      inject: [ObjectsService, BatchService, QueryService, CallsService],
    },
  ],
})
export class ChannelsModule {}
