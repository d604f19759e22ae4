import { Module } from '@nestjs/common';
import { BatchController } from './batch/batch.controller';
import { DeletionsController } from './deletions/deletions.controller';
import { DeletionsService } from './deletions/deletions.service';
import { ClaimsController } from './claims/claims.controller';
import { ClaimsService } from './claims/claims.service';
import { EngineWrites } from './writes/engine-writes';
import { ErasuresController } from './erasures/erasures.controller';
import { ExplainController } from './query/explain.controller';
import { LeasesController } from './leases/leases.controller';
import { LeasesService } from './leases/leases.service';
import { ListingsController } from './listings/listings.controller';
import { McpController } from './mcp/mcp.controller';
import { NamespaceListController } from './namespaces/namespace-list.controller';
import { ObjectsController } from './objects/objects.controller';
import { ObjectsService } from './objects/objects.service';
import { QueryController } from './query/query.controller';
import { SearchController } from './search/search.controller';
import { SearchService } from './search/search.service';
import { FeedController, StreamsController } from './streams/streams.controller';
import { StreamsService } from './streams/streams.service';
import { ForksService } from './time/forks.service';
import { TimeController } from './time/time.controller';
import { TokenController } from './tokens/token.controller';
import { WatchController } from './watch/watch.controller';
import { WatchService } from './watch/watch.service';

@Module({
  controllers: [
    NamespaceListController,
    ObjectsController,
    BatchController,
    DeletionsController,
    ErasuresController,
    QueryController,
    ExplainController,
    TimeController,
    SearchController,
    LeasesController,
    ListingsController,
    ClaimsController,
    WatchController,
    StreamsController,
    FeedController,
    McpController,
    TokenController,
  ],
  providers: [
    ObjectsService,
    DeletionsService,
    SearchService,
    ForksService,
    LeasesService,
    ClaimsService,
    WatchService,
    StreamsService,
    EngineWrites,
  ],
})
export class ApiModule {}
