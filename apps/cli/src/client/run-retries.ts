// Selects the roots of failed runs, asks, and retries them.
import {
  type ApiError,
  type Client,
  ConflictError,
  type ListRunsOptions,
  NotFoundError,
  PermissionDeniedError,
  RegionNotAllowedError,
  type Run,
  StorageFullError,
} from '#client';
import { oneLine } from '../printable';
import { CommandFailure, type Terminal, UsageError } from '../terminal';
import { type ConnectionOptions, forPeople } from './connection';
import { printJson } from './printing';

export interface RetryOptions extends ConnectionOptions, ListRunsOptions {
  readonly yes?: true;
  readonly fromStep?: string;
}

interface RunName {
  readonly namespace: string;
  readonly id: string;
}

interface Plan {
  readonly roots: readonly RunName[];
  /** The runs beyond the limit, the latest first. Each replaces a refused one, which would otherwise use up every batch. */
  readonly reserve: readonly RunName[];
  /** The number of runs that are skipped, for each reason. */
  readonly skipped: ReadonlyMap<string, number>;
}

/** These concern one run or namespace. Any other error would also fail the remaining retries, so it ends the command. */
const REFUSALS = [
  ConflictError,
  NotFoundError,
  PermissionDeniedError,
  RegionNotAllowedError,
  StorageFullError,
];

const isRefusal = (error: unknown): error is ApiError => REFUSALS.some((kind) => error instanceof kind);
const keyOf = ({ namespace, id }: RunName): string => `${namespace} ${id}`;
const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`;

/** Retries the runs with these ids or, without ids, the failed runs that match the options. */
export async function retryRuns(
  client: Client,
  terminal: Terminal,
  { ns, ids }: { readonly ns: string; readonly ids: readonly string[] },
  options: RetryOptions,
): Promise<void> {
  const { roots, reserve, skipped } = await planOf(client, ns, ids, options);
  for (const [reason, count] of skipped) terminal.err(`skipped ${counted(count, 'run')}: ${reason}\n`);
  await confirm(terminal, options, roots);
  let refused = 0;
  const tried = [...roots];
  for (const { namespace, id } of tried) {
    const name = oneLine(keyOf({ namespace, id }));
    try {
      const { id: successor } = await client.runs(namespace).retry(id, { fromStep: options.fromStep });
      if (forPeople(options, terminal)) terminal.out(`${name} continues as ${oneLine(successor)}\n`);
      else printJson(terminal, { namespace, id, successor });
    } catch (error) {
      if (!isRefusal(error)) throw error;
      tried.push(...reserve.slice(refused, refused + 1));
      refused++;
      const { code, detail = '' } = error.problem;
      terminal.err(`refused ${name}: ${oneLine(detail)} (${code})\n`);
      if (!forPeople(options, terminal))
        printJson(terminal, { namespace, id, successor: null, code, detail });
    }
  }
  const result = `retried ${tried.length - refused} of ${counted(tried.length, 'run')}`;
  if (refused > 0) throw new CommandFailure(`${result}; ${refused} refused`);
  terminal.err(roots.length > 0 ? `${result}\n` : 'no runs to retry\n');
}

async function planOf(
  client: Client,
  ns: string,
  ids: readonly string[],
  { limit, ...filter }: ListRunsOptions,
): Promise<Plan> {
  // A retry is a change of its run. So the server's limit would select the same runs again when the command is repeated.
  const failed = ids.length > 0 ? [] : await client.runs(ns).list({ ...filter, status: 'failed' });
  const listed = limit === undefined ? failed : failed.filter(({ successor }) => !successor);
  const known = new Map<string, Run | undefined>(
    listed.map((run) => [keyOf({ namespace: run.namespace ?? ns, id: run.id }), run]),
  );
  const read = async (name: RunName): Promise<Run | undefined> => {
    if (!known.has(keyOf(name)))
      known.set(keyOf(name), await client.runs(name.namespace).get(name.id).catch(undefinedIfAbsent));
    return known.get(keyOf(name));
  };
  const roots = new Map<string, RunName>();
  const skipped = new Map<string, number>();
  const skip = (reason: string): unknown => skipped.set(reason, (skipped.get(reason) ?? 0) + 1);
  const named = [...new Set(ids)].map((id) => ({ id, namespace: ns }));
  for (const { id, namespace = ns } of [...named, ...listed]) {
    const run = await read({ namespace, id });
    const root = await rootOf(run, (parent) => read({ namespace, id: parent }));
    const isFailedChild = run !== root && run?.status === 'failed';
    if (run?.successor || (isFailedChild && root?.successor)) skip('already retried');
    else if (isFailedChild && root?.status === 'failed') {
      roots.set(keyOf({ namespace, id: root.id }), { namespace, id: root.id });
      skip('a child continues with its root');
    } else if (isFailedChild && ids.length === 0) skip('a child whose root has not failed');
    // If a named run can't be retried, the server gives the reason.
    else roots.set(keyOf({ namespace, id }), { namespace, id });
  }
  const all = [...roots.values()];
  const changedAt = (root: RunName): string => known.get(keyOf(root))?.updatedAt ?? '';
  const reserve = all.toSorted((a, b) => changedAt(b).localeCompare(changedAt(a))).slice(limit ?? all.length);
  const beyondLimit = new Set(reserve);
  return { roots: all.filter((root) => !beyondLimit.has(root)), reserve, skipped };
}

function undefinedIfAbsent(error: unknown): undefined {
  if (error instanceof NotFoundError) return undefined;
  throw error;
}

/** Returns `undefined` if an ancestor no longer exists. Clients can write a run that is its own ancestor. */
async function rootOf(
  start: Run | undefined,
  read: (id: string) => Promise<Run | undefined>,
): Promise<Run | undefined> {
  const visited = new Set<string>();
  let run = start;
  while (run?.parent && !visited.has(run.parent)) {
    visited.add(run.parent);
    run = await read(run.parent);
  }
  return run;
}

/** A script without `--yes` fails even if no run matches, so that its mistake shows before the first failure. */
async function confirm(terminal: Terminal, { yes }: RetryOptions, roots: readonly RunName[]): Promise<void> {
  const namespaces = new Set(roots.map(({ namespace }) => namespace)).size;
  const effect = `This retries ${counted(roots.length, 'run')} in ${counted(namespaces, 'namespace')}.`;
  if (!yes && terminal.person === undefined) throw new UsageError(`${effect} Add --yes to confirm.`);
  if (roots.length === 0) return;
  if (yes) return terminal.err(`${effect}\n`);
  const reply = (await terminal.person?.ask(`${effect} Continue? [y/N] `)) ?? '';
  if (!/^y(es)?$/i.test(reply.trim())) throw new CommandFailure('Cancelled; nothing was changed.');
}
