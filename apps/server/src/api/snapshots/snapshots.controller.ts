import { Controller, Get, HttpCode, Post, Query, Res } from '@nestjs/common';
import { RouteConfig } from '@nestjs/platform-fastify';
import { ApiProperty, ApiTags } from '@nestjs/swagger';
import { IsOptional } from 'class-validator';
import type { FastifyReply } from 'fastify';
import { dataNamespaceError } from '../../http/identifiers';
import { Describe } from '../openapi';
import { Valid } from '../requests/validation';
import { SnapshotsService } from './snapshots.service';
import { ManifestView, SnapshotListView, SnapshotView, TrimmedView } from './snapshots.view';

class TrimParameters {
  @ApiProperty({
    required: false,
    description: 'The snapshot that covers the deleted segments',
    example: 'snap-01HQXVGZM8N3ZQ4Y5T6W7X8Y9Z',
  })
  @IsOptional()
  snapshot_id?: string;
}

class DumpParameters {
  @ApiProperty({ required: false, description: 'Only this namespace', example: 'agent://demo' })
  @IsOptional()
  @Valid(dataNamespaceError)
  ns?: string;
}

@ApiTags('admin')
@Controller('admin')
export class SnapshotsController {
  constructor(private readonly snapshots: SnapshotsService) {}

  @Post('snapshot')
  @HttpCode(200)
  @RouteConfig({ capability: 'ADMIN' })
  @Describe({
    summary: 'Create a named snapshot on every node; returns once it is on the disk of this node',
    path: [],
    status: 200,
    response: SnapshotView,
    errors: ['overloaded', 'not_ready', 'storage_full'],
  })
  take(): Promise<SnapshotView> {
    return this.snapshots.take();
  }

  @Get('snapshots')
  @RouteConfig({ capability: 'ADMIN' })
  @Describe({
    summary: 'List the snapshots that this node can be restored from',
    path: [],
    status: 200,
    response: SnapshotListView,
  })
  list(): Promise<SnapshotListView> {
    return this.snapshots.list();
  }

  @Get('manifest')
  @RouteConfig({ capability: 'ADMIN' })
  @Describe({
    summary: 'List the data of this node on disk: log segments, groups, snapshots, sizes and format versions',
    path: [],
    status: 200,
    response: ManifestView,
  })
  manifest(): Promise<ManifestView> {
    return this.snapshots.manifest();
  }

  @Post('trim-wal')
  @HttpCode(200)
  @RouteConfig({ capability: 'ADMIN' })
  @Describe({
    summary: 'Delete the log segments of this node that a snapshot covers',
    path: [],
    status: 200,
    response: TrimmedView,
    errors: ['not_found', 'conflict'],
  })
  trim(@Query() { snapshot_id: snapshotId }: TrimParameters): Promise<TrimmedView> {
    return this.snapshots.trim(snapshotId);
  }

  @Get('dump')
  @RouteConfig({ capability: 'ADMIN' })
  @Describe({
    summary:
      'Export the live objects of one namespace, or of all namespaces on this node, at a consistent position; one object per line',
    path: [],
    status: 200,
    contentType: 'application/x-ndjson',
    errors: ['not_ready'],
  })
  dump(@Query() { ns }: DumpParameters, @Res() reply: FastifyReply): Promise<void> {
    return this.snapshots.dump(ns, reply);
  }
}
