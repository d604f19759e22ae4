// Turns a selection of failed runs into retries of their roots, and sends those.
import { ApiError, type Client, NotFoundError } from '#client';
import { keyOfRun, type ListedRun } from '../../api/runs';

/** Over HTTP/1.1, all tabs of a browser share six connections. */
const CONCURRENCY = 4;

export type SelectedRun = Pick<ListedRun, 'namespace' | 'id' | 'thread' | 'status' | 'parent' | 'successor'>;

export interface Refusal {
  readonly run: SelectedRun;
  readonly error: Error;
}

/** Returns the call whose stored error has caused a refusal. */
export function stepOf({ error }: Refusal): string | undefined {
  return error instanceof ApiError ? error.problem.from_step : undefined;
}

export interface RetryPlan {
  readonly roots: readonly SelectedRun[];
  /** The number of selected children that their roots continue. */
  readonly children: number;
  readonly skipped: readonly Refusal[];
}

async function forEach<Item>(
  items: readonly Item[],
  signal: AbortSignal,
  work: (item: Item) => Promise<unknown>,
): Promise<void> {
  const rest = items.values();
  const lane = async (): Promise<void> => {
    for (const item of rest) if (!signal.aborted) await work(item);
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, lane));
}

/** Lists have the latest run first. The plan has the oldest first, so that the successors keep the order of their runs. */
export async function planRetries(
  client: Client,
  selection: readonly SelectedRun[],
  signal: AbortSignal,
): Promise<RetryPlan> {
  const known = new Map(selection.map((run) => [keyOfRun(run), Promise.resolve(run)]));
  const rootOf = async (run: SelectedRun, below: readonly string[] = []): Promise<SelectedRun> => {
    const { namespace, parent: id } = run;
    // Clients can write a run that is its own ancestor.
    if (id === null || below.includes(id)) return run;
    const key = keyOfRun({ namespace, id });
    const read = async (): Promise<SelectedRun> => ({ ...(await client.runs(namespace).get(id)), namespace });
    if (!known.has(key)) known.set(key, read());
    return rootOf(await known.get(key)!, [...below, id]);
  };
  const roots = new Map<string, SelectedRun>();
  const skipped: Refusal[] = [];
  let children = 0;
  await forEach(selection.toReversed(), signal, async (run) => {
    try {
      const root = await rootOf(run);
      if (root.successor) throw new Error('Its root has already been retried.');
      if (root.status !== 'failed') throw new Error(`Its root has not failed, but is ${root.status}.`);
      roots.set(keyOfRun(root), root);
      if (root !== run) children++;
    } catch (error) {
      const isGone = error instanceof NotFoundError;
      skipped.push({ run, error: isGone ? new Error('Its root no longer exists.') : (error as Error) });
    }
  });
  return { roots: [...roots.values()], children, skipped };
}

/** Calls `onResult` for each run, with its refusal if there is one. After an abort, it starts no further retry. */
export function sendRetries(
  client: Client,
  retries: readonly { readonly run: SelectedRun; readonly fromStep?: string | undefined }[],
  signal: AbortSignal,
  onResult: (refusal?: Refusal) => void,
): Promise<void> {
  return forEach(retries, signal, ({ run, fromStep }) =>
    client
      .runs(run.namespace)
      .retry(run.id, { fromStep })
      .then(
        () => onResult(),
        (error: Error) => onResult({ run, error }),
      ),
  );
}
