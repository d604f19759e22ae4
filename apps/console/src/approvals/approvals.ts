// Collects the questions of waiting runs from all namespaces of the token.
import type { Client, Namespace, RunQuestion } from '#client';
import { textAt } from '../conversations/fields';
import { isName, queueId, RUN, runId, runsIn, type StoredRun } from '../conversations/runs/stored-run';

export const NAMESPACES = 1_000;
export const RUNS = 200;
/** The number of questions that stay in the list after their answer. */
const SETTLED = 50;
/** Over HTTP/1.1, all tabs of a browser share six connections. */
const CONCURRENCY = 4;

/** A replica that is behind the totals would hide a question until the next write. */
const READ = { limit: RUNS, pageSize: RUNS, consistency: 'linearizable' } as const;

export interface Approval {
  readonly key: string;
  readonly ns: string;
  readonly run: StoredRun;
  readonly question: RunQuestion;
  /** The time at which the run began to wait. */
  readonly ts: string;
  readonly isOpen: boolean;
}

export interface ApprovalList {
  readonly approvals: readonly Approval[];
  /** Whether there are more than {@link NAMESPACES} namespaces, or {@link RUNS} waiting runs in one of them. */
  readonly hasMore: boolean;
  /** The error of a namespace that could not be read. */
  readonly error: Error | undefined;
}

/**
 * New questions are appended, and answered ones keep their place. Otherwise a click could approve the question that has just
 * moved under the pointer.
 */
export class Approvals {
  private readonly approvals = new Map<string, Approval>();
  private readonly namespaces = new Map<string, { readonly version: string; readonly isFull: boolean }>();
  private reading: Promise<unknown> = Promise.resolve();

  constructor(
    private readonly client: Client,
    private readonly prefix: string | undefined,
  ) {}

  /** Reads follow each other, so that an older result never replaces a newer one. */
  read(): Promise<ApprovalList> {
    const update = (): Promise<ApprovalList> => this.update();
    return (this.reading = this.reading.then(update, update));
  }

  /** Every write changes the totals of its namespace, so one request finds the namespaces that need a query. */
  private async update(): Promise<ApprovalList> {
    const { client, prefix, namespaces } = this;
    const listed = await client.namespaces({ prefix, pageSize: NAMESPACES, limit: NAMESPACES }).all();
    const versions = new Map(listed.map((totals) => [totals.ns, JSON.stringify(totals)]));
    // A namespace without objects is not listed.
    for (const ns of namespaces.keys()) if (!versions.has(ns)) versions.set(ns, '');
    const changed = [...versions].filter(([ns, version]) => namespaces.get(ns)?.version !== version).values();
    const found: Approval[] = [];
    let error: Error | undefined;
    const work = async (): Promise<void> => {
      for (const [ns, version] of changed)
        await this.readNamespace(client.namespace(ns), version).then(
          (approvals) => found.push(...approvals),
          (cause: Error) => (error = new Error(`The list may be incomplete for ${ns}: ${cause.message}`)),
        );
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, work));
    for (const one of found.sort((a, b) => a.ts.localeCompare(b.ts))) this.approvals.set(one.key, one);
    this.clear(SETTLED);
    const hasMore = listed.length === NAMESPACES || [...namespaces.values()].some(({ isFull }) => isFull);
    return { approvals: [...this.approvals.values()], hasMore, error };
  }

  /** Removes the answered questions, except the last `kept`. */
  clear(kept = 0): void {
    const settled = [...this.approvals.values()].filter(({ isOpen }) => !isOpen);
    for (const { key } of settled.reverse().slice(kept)) this.approvals.delete(key);
  }

  /** Returns the open questions, and those that were open at the previous read. */
  private async readNamespace(objects: Namespace, version: string): Promise<Approval[]> {
    const ns = objects.name;
    // In the order of ids, the query reads the index of the tag, however many runs have finished.
    const query = { type: RUN, tags: { status: 'waiting' } };
    const [found, woken] = await Promise.all([objects.query(query, READ).all(), wokenRuns(objects)]);
    const waiting = runsIn(found);
    const open = [...waiting, ...woken].flatMap((run) =>
      run.body.questions.map((question): Approval => {
        const key = JSON.stringify([ns, run.body.key, question.id]);
        return { key, ns, run, question, ts: this.approvals.get(key)?.ts ?? run.stored.ts, isOpen: true };
      }),
    );
    const keys = new Set(open.map(({ key }) => key));
    const left = [...this.approvals.values()].filter(
      (one) => one.ns === ns && one.isOpen && !keys.has(one.key),
    );
    const runs = runsIn(left.length > 0 ? await objects.getMany(left.map(({ run }) => run.stored.id)) : []);
    const settled = left.flatMap((one) => {
      const run = runs.find(({ body }) => body.key === one.run.body.key);
      if (!run) this.approvals.delete(one.key);
      return run ? { ...one, run, isOpen: run.body.questions.some(({ id }) => id === one.question.id) } : [];
    });
    this.namespaces.set(ns, { version, isFull: waiting.length === RUNS });
    return [...open, ...settled];
  }
}

/** A timer or a child can wake a run whose question is open. Unlike the tag `status`, the ready queues omit sleeping runs. */
async function wokenRuns(objects: Namespace): Promise<StoredRun[]> {
  const queues = await objects.query({ prefix: queueId(''), tags: { state: 'ready' } }, READ).all();
  // The first run of a plain queue has neither timers nor children.
  const ids = queues.map(({ type, body }) => type !== 'runs.queue' && textAt(body, 'runs', 0)).filter(isName);
  return runsIn(
    ids.length > 0 ? await objects.getMany(ids.map(runId), { consistency: READ.consistency }) : [],
  );
}
