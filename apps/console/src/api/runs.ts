// The lists and the summary of runs across namespaces; see docs/reference/runs.md.
import { ApiError, type Client, type Page, type Run } from '#client';
import { listing, pathOf } from './reads';

/** The server's limit for a page, and for the items of a summary. */
export const MOST_ROWS = 1_000;

/** A run as a list returns it. The SDK's lists have no cursors. */
export interface ListedRun extends Pick<
  Run,
  'id' | 'thread' | 'status' | 'error' | 'agent' | 'parent' | 'questions' | 'answers'
> {
  readonly namespace: string;
  /** Absent on older nodes. */
  readonly successor?: string | null;
  readonly topic?: string | null;
  readonly taken_by?: string | null;
  readonly trigger?: { readonly id: string } | null;
  readonly waits_for: Run['waitsFor'];
  readonly created_seq: number;
  readonly created_at: string;
  readonly updated_at: string;
}

/** `paused` runs are delayed, sleep or wait for children. `failed` includes children, but no runs that have a successor. */
type OpenCounts = Readonly<Record<'queued' | 'running' | 'waiting' | 'paused' | 'failed', number>>;

export interface AgentRuns extends OpenCounts {
  readonly namespace: string;
  readonly agent: string | null;
  readonly oldest_due_at: string | null;
  readonly max_running: number | null;
}

export interface RunSummary {
  readonly counts: OpenCounts & Readonly<Record<'done' | 'stopped', number>>;
  /** The oldest backlog first, then the most failures. */
  readonly agents: readonly AgentRuns[];
  readonly more_agents: number;
}

interface ListOptions {
  readonly status?: Run['status'] | undefined;
  readonly agent?: string | undefined;
  readonly since?: string | undefined;
  readonly cursor?: string | undefined;
  readonly limit: number;
}

export const keyOfRun = ({ namespace, id }: Pick<ListedRun, 'namespace' | 'id'>): string =>
  `${namespace} ${id}`;

export const patternOfPrefix = (prefix = ''): string => (prefix.endsWith('*') ? prefix : `${prefix}*`);

/** Reads up to `pages` pages of a namespace or a pattern. The run that changed last is first. */
export async function listRuns(
  client: Client,
  pattern: string,
  options: ListOptions,
  pages = 1,
): Promise<Page<ListedRun>> {
  const items: ListedRun[] = [];
  let { cursor } = options;
  for (let page = 0; page < pages; page++) {
    const parameters = { ...options, order: '-commit_seq', cursor };
    const found = await listing<ListedRun>(client, pattern, 'runs', parameters);
    items.push(...found.items);
    cursor = found.nextCursor;
    if (cursor === undefined) break;
  }
  return { items, nextCursor: cursor };
}

/** A result that lacks the runs of unavailable groups has the error that names those. */
export type Available<Result> = Result & { readonly problem?: ApiError };

/** Like {@link listRuns}, but during an outage it resolves with one page of the available groups. */
export async function listAvailableRuns(
  ...args: Parameters<typeof listRuns>
): Promise<Available<Page<ListedRun>>> {
  try {
    return await listRuns(...args);
  } catch (error) {
    const { runs, next_cursor: nextCursor } = partsOf(error);
    if (!runs) throw error;
    return { items: runs, nextCursor, problem: error as ApiError };
  }
}

export async function summarizeRuns(client: Client, pattern: string): Promise<Available<RunSummary>> {
  const path = `${pathOf(pattern, 'runs-summary')}?limit=${MOST_ROWS}`;
  try {
    return (await client.request('GET', path)).json as RunSummary;
  } catch (error) {
    const { summary } = partsOf(error);
    if (!summary) throw error;
    return { ...summary, problem: error as ApiError };
  }
}

/** The results of the available groups, in the error of a list or a summary. */
interface Parts {
  readonly runs?: ListedRun[];
  readonly next_cursor?: string;
  readonly summary?: RunSummary;
}

const partsOf = (error: unknown): Parts => (error instanceof ApiError ? (error.problem as Parts) : {});
