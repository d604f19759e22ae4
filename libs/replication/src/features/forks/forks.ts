import type { CommandOutcome } from '#contracts';
import { CopyQueue } from './copy-queue';
import { ForkBuilder, type ForksOptions } from './fork-builder';
import type { Forked, ForkOperations, ForkRequest, MergeRequest, StepTimeout } from './fork-operations';
import { merge } from './merge';

/** Runs the forks and merges that this node receives. The two namespaces may be in different groups, on any nodes. */
export class Forks implements ForkOperations {
  private readonly queue = new CopyQueue();

  constructor(private readonly options: ForksOptions) {}

  fork(request: ForkRequest, timeout: StepTimeout): Promise<Forked> {
    return this.queue.run(request.client, () => new ForkBuilder(this.options, timeout).build(request));
  }

  merge(request: MergeRequest, timeout: StepTimeout): Promise<CommandOutcome> {
    return this.queue.run(request.client, () => merge(this.options, request, timeout));
  }
}
