import { Module } from '@nestjs/common';
import { RevocationsController } from '../tokens/revocations.controller';
import { RolesController } from '../tokens/roles.controller';
import { AdminController } from './admin.controller';
import { ClusterController } from './cluster.controller';
import { ClusterService } from './cluster.service';
import { NamespacesController } from './namespaces.controller';
import { NamespacesService } from './namespaces.service';
import { SnapshotsController } from './snapshots.controller';
import { SnapshotsService } from './snapshots.service';

@Module({
  // AdminController must be last: its wildcard routes match every path that the others do not.
  controllers: [
    ClusterController,
    NamespacesController,
    SnapshotsController,
    RolesController,
    RevocationsController,
    AdminController,
  ],
  providers: [ClusterService, NamespacesService, SnapshotsService],
})
export class AdminModule {}
