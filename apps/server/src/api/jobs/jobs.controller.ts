import { Controller } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import type { JobState } from '#replication';
import { WholeNode } from '../../whole-node/whole-node';
import { Route } from '../openapi';
import { JobView } from './job.view';

const ORDER: readonly JobState[] = ['failing', 'waiting', 'running'];

@ApiTags('admin')
@Controller()
export class JobsController {
  constructor(private readonly node: WholeNode) {}

  @Route('GET /admin/jobs', {
    capability: 'ADMIN',
    summary: 'List the background work of this node that is failing, waiting or running, in that order',
    response: JobView,
    isArray: true,
  })
  async list(): Promise<JobView[]> {
    const jobs = await this.node.jobs();
    return jobs
      .toSorted((left, right) => ORDER.indexOf(left.state) - ORDER.indexOf(right.state))
      .map(({ name, key = null, state, reason = null, progress = null, lastError = null }) => ({
        name,
        key,
        state,
        reason,
        progress,
        last_error: lastError,
      }));
  }
}
