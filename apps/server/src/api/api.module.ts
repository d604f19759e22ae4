import { Module } from '@nestjs/common';
import { BatchModule } from './batch/batch.module';
import { CallsModule } from './calls/calls.module';
import { ClaimsModule } from './claims/claims.module';
import { ClockModule } from './clock/clock.module';
import { ClusterModule } from './cluster/cluster.module';
import { DeletionsModule } from './deletions/deletions.module';
import { ErasuresModule } from './erasures/erasures.module';
import { HealthModule } from './health/health.module';
import { ImportsModule } from './imports/imports.module';
import { JobsModule } from './jobs/jobs.module';
import { LeasesModule } from './leases/leases.module';
import { ListingsModule } from './listings/listings.module';
import { McpModule } from './mcp/mcp.module';
import { NamespaceSettingsModule } from './namespace-settings/namespace-settings.module';
import { NamespacesModule } from './namespaces/namespaces.module';
import { ObjectsModule } from './objects/objects.module';
import { QueryModule } from './query/query.module';
import { RevocationsModule } from './revocations/revocations.module';
import { RolesModule } from './roles/roles.module';
import { RunsModule } from './runs/runs.module';
import { SearchModule } from './search/search.module';
import { SnapshotsModule } from './snapshots/snapshots.module';
import { StreamsModule } from './streams/streams.module';
import { TimeModule } from './time/time.module';
import { TokensModule } from './tokens/tokens.module';
import { TriggersModule } from './triggers/triggers.module';
import { WatchModule } from './watch/watch.module';

/** Lists the resources, in the order of the OpenAPI document. */
@Module({
  imports: [
    NamespacesModule,
    ObjectsModule,
    BatchModule,
    ImportsModule,
    CallsModule,
    DeletionsModule,
    ErasuresModule,
    QueryModule,
    TimeModule,
    SearchModule,
    LeasesModule,
    ListingsModule,
    ClaimsModule,
    WatchModule,
    StreamsModule,
    RunsModule,
    TriggersModule,
    McpModule,
    TokensModule,
    HealthModule,
    ClusterModule,
    JobsModule,
    ClockModule,
    NamespaceSettingsModule,
    SnapshotsModule,
    RolesModule,
    RevocationsModule,
  ],
})
export class ApiModule {}
