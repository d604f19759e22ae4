import { Controller, Inject } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import { type ErasureStatus, StateError } from '#contracts';
import type { Engine } from '#replication';
import { SERVER_CONFIG, type ServerConfig } from '../../config';
import { checkNamespace, pathParameter } from '../../http/identifiers';
import type { HttpRequest } from '../../pipeline';
import { ENGINE } from '../../replication';
import { Route } from '../openapi';
import { NoParameters } from '../requests/parameters';
import { provenanceOf } from '../requests/provenance';
import { shortageViews } from './disk-shortage.view';
import { ErasureView, viewOf } from './erasure.view';

@ApiTags('admin')
@Controller()
export class RemovalsController {
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    @Inject(SERVER_CONFIG) private readonly config: ServerConfig,
  ) {}

  @Route('POST /admin/namespaces/:ns/removal', {
    capability: 'ADMIN',
    query: NoParameters,
    summary: 'Start to erase a whole namespace from the files of every node, and then delete its settings',
    status: 202,
    response: ErasureView,
    errors: ['not_ready'],
  })
  async startRemoval(request: HttpRequest, reply: FastifyReply): Promise<void> {
    const ns = checkNamespace(pathParameter(request.params, 'ns'));
    if (this.config.erasureRoundsPerDay === 0)
      throw new StateError(
        'operation_denied',
        'Erasures are disabled. Enable them with ERASURE_ROUNDS_PER_DAY.',
      );
    const removal = await this.engine.removals.start(ns, provenanceOf(request));
    reply
      .code(202)
      .header('location', `/admin/namespaces/${encodeURIComponent(ns)}/removal`)
      .send(this.view(ns, removal));
  }

  @Route('GET /admin/namespaces/:ns/removal', {
    capability: 'ADMIN',
    summary: 'Get the progress of the newest removal of a namespace and, once it is done, its receipt',
    response: ErasureView,
    errors: ['not_found'],
  })
  async removal(request: HttpRequest): Promise<ErasureView> {
    const ns = checkNamespace(pathParameter(request.params, 'ns'));
    const removal = await this.engine.removals.get(ns);
    if (removal === undefined)
      throw new StateError('not_found', 'This namespace was not removed, or its receipt has expired.');
    const shortages = removal.state === 'done' ? [] : await this.engine.shortagesOf(ns);
    return { ...this.view(ns, removal), waiting_for_disk: shortageViews(shortages) };
  }

  private view(ns: string, removal: ErasureStatus): ErasureView {
    return viewOf(ns, removal, removal.forks ?? [], this.config);
  }
}
