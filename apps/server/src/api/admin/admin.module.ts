import { Module } from '@nestjs/common';
import { RevocationsController } from '../revocations/revocations.controller';
import { RolesController } from '../roles/roles.controller';
import { AdminController } from './admin.controller';
import { ClusterController } from '../cluster/cluster.controller';
import { ClusterService } from '../cluster/cluster.service';
import { NamespacesController } from '../namespace-settings/namespaces.controller';
import { NamespacesService } from '../namespace-settings/namespaces.service';
import { SnapshotsController } from '../snapshots/snapshots.controller';
import { SnapshotsService } from '../snapshots/snapshots.service';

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
