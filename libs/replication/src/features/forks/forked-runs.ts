import { type ObjectVersion, RUN_IDS, RUN_TYPES, RUNS_LEVEL, UNFINISHED_STATUSES } from '#contracts';
import type { Router } from '../../cluster/router';
import { unlessRejected } from '../../errors';
import type { StepTimeout } from './fork-operations';
import { PastReads } from './past-reads';

const PAGE_RUNS = 256;

/** A fork has the objects of one moment, but the streams of a later one. This cuts the events of its unfinished runs. */
export async function alignForkedRuns(
  router: Pick<Router, 'commandLevel' | 'read' | 'write'>,
  ns: string,
  timeout: StepTimeout,
): Promise<void> {
  if (router.commandLevel < RUNS_LEVEL) return;
  const reads = new PastReads(router, { consistency: { kind: 'linearizable' }, ...timeout });
  const align = async (matches: readonly ObjectVersion[]): Promise<void> => {
    for (let ids = matches.map(({ id }) => id.slice(RUN_IDS.run.length)); ids.length > 0;) {
      const outcome = await router.write({ kind: 'runs', ns, action: { type: 'align', ids } }, timeout);
      ids = ids.slice(unlessRejected(outcome).results.length);
    }
  };
  for (const status of UNFINISHED_STATUSES) {
    const filter = { prefix: RUN_IDS.run, type: RUN_TYPES.run, tags: { status } };
    let cursor: string | undefined;
    do {
      const query = { kind: 'query', ns, ...filter, order: 'id', limit: PAGE_RUNS, cursor } as const;
      const page = await reads.read(
        { kind: 'matches', ns, query, limit: PAGE_RUNS, limitBytes: Number.MAX_SAFE_INTEGER },
        'matches',
      );
      await align(page.matches);
      cursor = page.nextCursor;
    } while (cursor !== undefined);
  }
}
