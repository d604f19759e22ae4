import { encodeUtf8 } from '#codec';
import { RUN_IDS, RUN_TYPES } from '#contracts';
import { readVersion } from '../query/matches';
import { HeadRow, readLabels } from '../rows/head-row';
import { readNamespace } from '../rows/namespaces';
import { headKey } from '../store/keys';
import type { StateReader } from '../store/state-reader';
import { isQueue, runsOfQueue } from './threads';

/**
 * Whether a write of these ids under this lease is the work of a run: the lease is that of a thread whose first run is
 * running or idle. A worker of 0.2 also starts that run, and parks it, by writes to the run itself, its events and its queue.
 */
export function isWorkOfRun(
  reader: StateReader,
  ns: string,
  { leaseKey, ids }: { readonly leaseKey: string; readonly ids: readonly string[] },
): boolean {
  const number = leaseKey.startsWith(RUN_IDS.queue) ? readNamespace(reader, ns)?.number : undefined;
  if (number === undefined) return false;
  const headOf = (id: string): HeadRow | undefined => {
    const bytes = encodeUtf8(id);
    const row = reader.get(headKey(number, bytes, 0, bytes.length));
    return row && new HeadRow(row);
  };
  const queue = headOf(leaseKey);
  const [first] = queue && isQueue(queue) ? runsOfQueue(readVersion(reader, number, queue).json) : [];
  const run = first === undefined ? undefined : headOf(RUN_IDS.run + first);
  const labels = run && readLabels(run.labels);
  if (labels?.type !== RUN_TYPES.run) return false;
  const { status, events, idle_token: idleToken } = labels.tags;
  const ownIds = [RUN_IDS.run + (first ?? ''), leaseKey, events];
  return status === 'running' || idleToken !== undefined || ids.every((id) => ownIds.includes(id));
}
