import type { OpenNamespace } from '../batch/batch-state';
import type { Rewind } from '../rows/rewind-rows';
import type { CommitContext } from '../runs/runs-commit';

export interface RewindContext extends CommitContext {
  readonly ns: OpenNamespace;
  readonly rewind: Rewind;
}
