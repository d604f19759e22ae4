// The reads and writes of runs. A run stays in its thread's queue until its stream is closed. If a process dies between
// two writes, the next worker that claims the queue therefore completes them.
import { AlreadyAnsweredError, NotFoundError, PreconditionFailedError, ThreadBusyError } from '../errors.js';
import type { Namespace } from '../namespace.js';
import type { BatchOperation, StoredObject } from '../objects.js';
import { reasonOf } from '../transport/waiting.js';
import { newQueue, newRun, type Queue, queueId, queueState, runId, StoredRun } from './format.js';

export type IfBusy = 'queue' | 'reject' | 'interrupt';
/** Returns the operations for a version of a run, with its own change first; none to leave it as it is. */
type Change = (run: StoredRun) => readonly BatchOperation[];

export const LATEST = { consistency: 'linearizable' } as const;
/** Each write of a queue stores all its ids again. */
const QUEUED_RUNS = 1_000;
/** A batch has 128 operations, and one is for the queue. */
const DELETIONS = 127;

const quoted = (name: string): string => JSON.stringify(name);
const notFound = (detail: string): Error => new NotFoundError({ status: 404, code: 'not_found', detail });
const busy = (detail: string): Error => new ThreadBusyError({ status: 409, code: 'thread_busy', detail });

/** A handler for `catch`: another client has changed or deleted an object. */
export function ignoreChanged(error: unknown): undefined {
  if (!(error instanceof PreconditionFailedError || error instanceof NotFoundError)) throw error;
  return undefined;
}

export class Store {
  constructor(readonly ns: Namespace) {}

  read(id: string): Promise<StoredObject | undefined> {
    return this.ns.get(id, LATEST).catch(ignoreChanged);
  }

  async get(id: string): Promise<StoredRun> {
    const stored = await this.read(runId(id));
    if (stored) return new StoredRun(stored);
    throw notFound(`run ${quoted(id)} does not exist, or has expired`);
  }

  async send(
    thread: string,
    input: unknown,
    id: string,
    ifBusy: IfBusy,
    retentionSeconds: number,
  ): Promise<StoredRun> {
    const run = newRun(id, thread, input, retentionSeconds);
    for (let entry = newQueue(thread, id); ;) {
      const written = await this.write([run, entry]).catch(ignoreChanged);
      if (written) return written;
      const [sent, queue] = await this.ns.getMany([runId(id), queueId(thread)], LATEST);
      if (sent) return new StoredRun(sent);
      entry = queue ? await this.entry(queue as Queue, id, ifBusy) : newQueue(thread, id);
    }
  }

  /** Returns the operation that adds a run to an existing queue. */
  private async entry(queue: Queue, id: string, ifBusy: IfBusy): Promise<BatchOperation> {
    const { thread, runs: ids } = queue.body;
    const entry = {
      op: 'patch',
      id: queue.id,
      patch: [{ op: 'add', path: '/body/runs/-', value: id }],
    } as const;
    if (ifBusy === 'queue') {
      if (ids.length < QUEUED_RUNS) return entry;
      throw busy(`thread ${quoted(thread)} has ${QUEUED_RUNS} unfinished runs; wait for them, or stop them`);
    }
    const runs = (await this.ns.getMany(ids.map(runId), LATEST)).flatMap((one) =>
      one ? new StoredRun(one) : [],
    );
    const unfinished = runs.filter((run) => !run.isFinished);
    if (ifBusy === 'reject') {
      if (!unfinished[0]) return { ...entry, if_match: queue.commit_seq };
      throw busy(
        `thread ${quoted(thread)} has the unfinished run ${quoted(unfinished[0].body.id)}; wait for it, or stop it`,
      );
    }
    // The last one first, so that none of them starts.
    for (const run of unfinished.reverse()) await this.stop(run);
    return entry;
  }

  async answer(id: string, questionId: string, value: unknown): Promise<StoredRun> {
    return this.update(await this.get(id), (run) => {
      const { thread, status, questions } = run.body;
      const first = run.answers.find((one) => one.id === questionId);
      if (first) {
        const author = first.by === null ? 'a client without a name' : quoted(first.by);
        const detail = `question ${quoted(questionId)} of run ${quoted(id)} was already answered by ${author}`;
        throw new AlreadyAnsweredError(detail, first.by);
      }
      const asked = questions.find((one) => one.id === questionId);
      if (!asked)
        throw notFound(`run ${quoted(id)} is ${status}, and has no open question ${quoted(questionId)}`);
      const answers = [...run.answers, { ...asked, value: value ?? null }];
      const fields = { questions: questions.filter((one) => one !== asked), answers };
      if (fields.questions.length > 0) return [run.change(fields)];
      return [run.change({ ...fields, status: 'queued' }), queueState(thread, 'ready')];
    });
  }

  async stop(known: StoredRun): Promise<StoredRun> {
    const stopped = await this.update(known, (run) => {
      const { thread, status, attempts } = run.body;
      if (run.isFinished || run.isStopping) return [];
      if (status === 'running') return [run.change({}, true)];
      // A run that has started is the first of its queue, which may be waiting or delayed.
      return [run.change({ status: 'stopped' }), ...(attempts > 0 ? [queueState(thread, 'ready')] : [])];
    });
    if (stopped.isFinished && !known.isFinished) await this.cleanUp(stopped);
    return stopped;
  }

  /** Changes the current version of a run, and returns the new one. */
  async update(known: StoredRun, change: Change): Promise<StoredRun> {
    for (let run = known; ;) {
      const operations = change(run);
      try {
        return operations.length === 0 ? run : await this.write(operations);
      } catch (error) {
        ignoreChanged(error);
        const before = run.stored.commit_seq;
        run = await this.get(run.body.id);
        if (run.stored.commit_seq === before) throw error;
      }
    }
  }

  /** Closes the stream of a finished run, and removes it from its queue. `results` are all their ids. */
  async cleanUp(run: StoredRun, queue?: Queue, results?: readonly string[]): Promise<void> {
    const { id, thread, attempts, retention_seconds: retention } = run.body;
    await this.ns.stream(run.events).closeFor(retention).catch(ignoreChanged);
    if (queue && results?.length && results.length <= DELETIONS) {
      const deletions = results.map((result) => ({ op: 'delete', id: result }) as const);
      if (await this.ns.batch([removal(queue, id), ...deletions]).catch(ignoreChanged)) return;
    }
    if (attempts > 0 && results?.length !== 0)
      while ((await this.ns.deleteMatching({ prefix: run.results })).more);
    await this.dequeue(thread, id, queue);
  }

  async dequeue(thread: string, id: string, known: Queue | undefined): Promise<void> {
    for (let queue = known; ; queue = undefined) {
      queue ??= (await this.read(queueId(thread))) as Queue | undefined;
      if (!queue?.body.runs.includes(id)) return;
      if (await this.ns.batch([removal(queue, id)]).catch(ignoreChanged)) return;
    }
  }

  /** Returns the first version of a run that meets a condition. Throws the signal's reason if that is aborted first. */
  async until(
    run: StoredRun,
    isReached: (run: StoredRun) => boolean,
    signal?: AbortSignal,
  ): Promise<StoredRun> {
    if (isReached(run)) return run;
    // Without the prefix, the initial state would read the whole namespace.
    const filter = { prefix: run.stored.id, tags: { events: run.events } };
    for await (const event of this.ns.watch({
      ...filter,
      initial: true,
      resync: 'continue',
      ...(signal && { signal }),
    })) {
      const latest = event.type === 'PUT' ? new StoredRun(event.object) : await this.get(run.body.id);
      if (latest.stored.commit_seq > run.stored.commit_seq && isReached(latest)) return latest;
    }
    // Only the signal ends a watch.
    throw reasonOf(signal as AbortSignal);
  }

  private async write(operations: readonly BatchOperation[]): Promise<StoredRun> {
    return new StoredRun((await this.ns.batch(operations)).results[0] as StoredObject);
  }
}

/** Returns the operation that removes a run from this version of its queue. */
function removal({ id, body, commit_seq: version }: Queue, removed: string): BatchOperation {
  const runs = body.runs.filter((one) => one !== removed);
  if (runs.length === 0) return { op: 'delete', id, if_match: version };
  const wake = body.runs[0] === removed && { tags: { state: 'ready' }, not_before: null };
  return { op: 'patch', id, patch: { body: { runs }, ...wake }, if_match: version };
}
