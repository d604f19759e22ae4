import { Controller } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import { dataNamespaceError, pathParameter } from '../../http/identifiers';
import type { HttpRequest } from '../../pipeline';
import { Route } from '../openapi';
import { oneOf, OptionalField, TEXT } from '../requests/fields';
import { SnapshotsService } from './snapshots.service';
import {
  DeletedSnapshotView,
  ManifestView,
  SnapshotListView,
  SnapshotView,
  TrimmedView,
} from './snapshots.view';

class TakeParameters {
  @OptionalField(oneOf(['true', 'false']), {
    description:
      'false: respond before the nodes have read their checkpoints; the digests of these are then empty',
    example: 'true',
  })
  digests?: 'true' | 'false';
}

class DeleteSnapshotParameters {
  @OptionalField(oneOf(['true', 'false']), {
    description: 'true: delete it even if no other complete snapshot or current backup could replace it',
    example: 'false',
  })
  confirm?: 'true' | 'false';
}

class TrimParameters {
  @OptionalField(TEXT, {
    description: 'The snapshot that covers the deleted segments',
    example: 'snap-01HQXVGZM8N3ZQ4Y5T6W7X8Y9Z',
  })
  snapshot_id?: string;

  @OptionalField(oneOf(['true', 'false']), {
    description: 'true: trim even if the backup lacks some of the entries',
    example: 'false',
  })
  force?: 'true' | 'false';
}

class DumpParameters {
  @OptionalField(dataNamespaceError, { description: 'Only this namespace', example: 'agent://demo' })
  ns?: string;
}

@ApiTags('admin')
@Controller()
export class SnapshotsController {
  constructor(private readonly snapshots: SnapshotsService) {}

  @Route('POST /admin/snapshot', {
    capability: 'ADMIN',
    summary: 'Create a named snapshot on every node; returns once it is on the disk of this node',
    query: TakeParameters,
    addedParameters: ['digests'],
    headers: [
      {
        name: 'Snapshot-Kind',
        description: 'scheduled: the nodes delete it like their own scheduled snapshots',
        example: 'scheduled',
      },
    ],
    response: SnapshotView,
    errors: ['overloaded', 'not_ready', 'storage_full'],
  })
  take(
    { headers, query }: HttpRequest<unknown, TakeParameters>,
    reply: FastifyReply,
  ): Promise<SnapshotView | undefined> {
    const kind = headers['snapshot-kind'] === 'scheduled' ? 'auto' : 'snap';
    return this.snapshots.take(kind, query.digests !== 'false', reply);
  }

  @Route('GET /admin/snapshots', {
    capability: 'ADMIN',
    summary: 'List the snapshots that this node can be restored from',
    response: SnapshotListView,
  })
  list(): Promise<SnapshotListView> {
    return this.snapshots.list();
  }

  @Route('DELETE /admin/snapshots/:id', {
    capability: 'ADMIN',
    query: DeleteSnapshotParameters,
    summary: 'Delete a named snapshot on every node',
    path: [{ name: 'id', description: 'Id of the snapshot', example: 'snap-01HQXVGZM8N3ZQ4Y5T6W7X8Y9Z' }],
    response: DeletedSnapshotView,
    errors: ['not_found', 'conflict', 'not_ready'],
  })
  delete({ params, query }: HttpRequest<unknown, DeleteSnapshotParameters>): Promise<DeletedSnapshotView> {
    return this.snapshots.delete(pathParameter(params, 'id'), query.confirm === 'true');
  }

  @Route('GET /admin/manifest', {
    capability: 'ADMIN',
    summary: 'List the data of this node on disk: log segments, groups, snapshots, sizes and format versions',
    response: ManifestView,
  })
  manifest(): Promise<ManifestView> {
    return this.snapshots.manifest();
  }

  @Route('POST /admin/trim-wal', {
    capability: 'ADMIN',
    query: TrimParameters,
    summary: 'Delete the log segments of this node that a snapshot covers',
    response: TrimmedView,
    errors: ['not_found', 'conflict', 'not_ready'],
  })
  trim(request: HttpRequest<unknown, TrimParameters>): Promise<TrimmedView> {
    const { snapshot_id: snapshotId, force } = request.query;
    return this.snapshots.trim(snapshotId, force === 'true');
  }

  @Route('GET /admin/dump', {
    capability: 'ADMIN',
    query: DumpParameters,
    summary:
      'Export the live objects of one namespace, or of all namespaces on this node, at a consistent position; one object per line',
    contentType: 'application/x-ndjson',
    errors: ['not_ready'],
  })
  dump(request: HttpRequest<unknown, DumpParameters>, reply: FastifyReply): Promise<void> {
    const { ns } = request.query;
    return this.snapshots.dump(ns, reply);
  }
}
