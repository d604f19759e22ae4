import { encodeUtf8 } from '#codec';
import { type Lease, RUN_IDS, RUN_TYPES } from '#contracts';
import { findValue } from '../json/json-spans';
import { dropLease, holdLease } from '../leases/apply-lease';
import { type HeadRow, readLabels } from '../rows/head-row';
import { heldLease, type LeaseRow } from '../rows/lease-row';
import { endFamily } from './children';
import { closeEvents, createEvents } from './events';
import type { RunsCommit } from './runs-commit';
import { fieldsAt, isRunName, isUnfinished, resultsOf, StoredRun } from './stored-run';
import { after, allows } from './transitions';

/** The runs of a thread in order. Only the first one can start. */
export interface Queue {
  readonly ids: readonly string[];
  /** Whether no worker claims it, because its first run waits. */
  readonly waits: boolean;
  /** The time of the first run's retry, or 0. */
  readonly notBeforeMs: number;
}

const NO_QUEUE: Queue = { ids: [], waits: false, notBeforeMs: 0 };

export function isQueue({ labels }: HeadRow): boolean {
  const { type } = readLabels(labels);
  return type.startsWith(RUN_TYPES.queue) || type === RUN_TYPES.agentQueue;
}

/** Reads and changes the runs, queues and leases of one namespace within a commit. Reads see the earlier changes. */
export class Threads {
  private readonly runs = new Map<string, StoredRun | undefined>();
  private readonly queues = new Map<string, Queue>();

  constructor(readonly commit: RunsCommit) {}

  run(id: string): StoredRun | undefined {
    if (!this.runs.has(id)) {
      const head = this.commit.head(RUN_IDS.run + id);
      this.runs.set(id, head && StoredRun.parse(this.commit.json(head)));
    }
    return this.runs.get(id);
  }

  /** Whether a thread has this run, and it is unfinished. Doesn't read its body. */
  isUnfinished(id: string, thread: string): boolean {
    const run = this.runs.has(id) ? this.runs.get(id) : this.commit.tags(RUN_IDS.run + id, RUN_TYPES.run);
    return run?.thread === thread && isUnfinished(run.status);
  }

  save(run: StoredRun): StoredRun {
    this.runs.set(run.id, run);
    this.commit.put(run.toPut(this.commit.tsMs));
    return run;
  }

  /** Stores a new run, and queues it unless it is delayed. */
  create(run: StoredRun): StoredRun {
    this.save(run);
    createEvents(this.commit, run.events);
    if (!run.isDelayed) this.enqueue(run);
    return run;
  }

  queue(thread: string): Queue {
    let queue = this.queues.get(thread);
    if (!queue) this.queues.set(thread, (queue = this.queueOf(this.commit.head(RUN_IDS.queue + thread))));
    return queue;
  }

  /** Reads a version of a queue. Any other object is an empty one. */
  queueOf(head: HeadRow | undefined): Queue {
    if (!head || !isQueue(head)) return NO_QUEUE;
    const json = this.commit.json(head);
    const listed: unknown = JSON.parse(
      fieldsAt(json, findValue(json, 0, ['body'])?.start).get('runs') ?? '[]',
    );
    return {
      ids: [...new Set(Array.isArray(listed) ? listed.filter(isRunName) : [])],
      waits: readLabels(head.labels).tags['state'] !== 'ready',
      notBeforeMs: head.notBeforeMs,
    };
  }

  /** Changes a queue. It is ready at once if it has another first run, and it never waits unless that run does. */
  setQueue(thread: string, changes: Partial<Queue>): void {
    const before = this.queue(thread);
    const { ids = before.ids } = changes;
    const kept = ids[0] === before.ids[0] ? before : NO_QUEUE;
    const first = ids[0] === undefined ? undefined : this.run(ids[0]);
    // A worker of 0.2 sets the status before the state of the queue.
    const asks = (changes.waits ?? kept.waits) && first?.status === 'waiting' && first.questions.length > 0;
    const waits = first?.thread === thread && (asks || first.isPaused);
    const notBeforeMs = first?.isFinished === false ? (changes.notBeforeMs ?? kept.notBeforeMs) : 0;
    const queue = { ids, waits, notBeforeMs };
    this.queues.set(thread, queue);

    const id = RUN_IDS.queue + thread;
    const head = this.commit.head(id);
    if (head && !isQueue(head)) return;
    if (ids.length === 0 || !isRunName(thread)) return this.commit.delete(id);
    const agent = first?.name('agent');
    const withoutAgent = first?.needsLaterWorker ? RUN_TYPES.laterQueue : RUN_TYPES.queue;
    const type = agent === undefined ? withoutAgent : RUN_TYPES.agentQueue;
    const isSame =
      waits === before.waits &&
      notBeforeMs === before.notBeforeMs &&
      ids.join('\n') === before.ids.join('\n');
    const stored = head && readLabels(head.labels);
    if (isSame && stored?.type === type && stored.tags['agent'] === agent) return;
    const tags = { thread, state: waits ? 'waiting' : 'ready', ...(agent !== undefined && { agent }) };
    const bodyJson = JSON.stringify({ thread, runs: ids });
    this.commit.put({
      op: 'put',
      id,
      type,
      bodyJson,
      tags,
      parents: [],
      notBeforeMs: notBeforeMs || undefined,
    });
  }

  enqueue({ thread, id }: StoredRun): void {
    this.setQueue(thread, { ids: [...this.queue(thread).ids.filter((one) => one !== id), id] });
  }

  dequeue(thread: string, id: string): void {
    this.setQueue(thread, { ids: this.queue(thread).ids.filter((one) => one !== id) });
  }

  /** Stores a run that has got its final status. */
  finish(run: StoredRun): StoredRun {
    const finished = this.save(run.with({ questions: [], wake_at: null }));
    this.cleanUp(finished);
    return endFamily(this, finished);
  }

  /** A run with a worker only gets a request, so that its handler can save its work. */
  stop(run: StoredRun): StoredRun {
    if (run.isFinished) return run;
    if (!allows(run, 'request_stop') || !this.lease(run.thread)) return this.finish(after(run, 'stop'));
    return run.isStopping ? run : this.save(after(run, 'request_stop'));
  }

  /** Ends a run without its worker. The tag `stopping` stays, so that the worker ends the handler. */
  terminate(run: StoredRun, error?: string, as: 'stop' | 'fail' = 'stop'): void {
    const isRunning = run.status === 'running';
    if (isRunning) this.release(run.thread);
    this.finish(after(run, as, { error }).with({}, isRunning));
  }

  /** Closes the events of a finished run, and deletes its results. It stays in its queue while some are left. */
  cleanUp(run: StoredRun): void {
    closeEvents(this.commit, run);
    if (this.commit.deleteAll(resultsOf(run.key))) this.dequeue(run.thread, run.id);
    else this.setQueue(run.thread, {});
  }

  lease(thread: string): LeaseRow | undefined {
    const { state, ns, tsMs } = this.commit;
    return heldLease(state.rows, ns, leaseKeyOf(thread), tsMs);
  }

  hold(thread: string, owner: string, ttlMs: number): Lease {
    const { state, ns, seq, tsMs } = this.commit;
    return holdLease(state, ns, leaseKeyOf(thread), { owner, token: seq, expiresAtMs: tsMs + ttlMs });
  }

  release(thread: string): void {
    dropLease(this.commit.state, this.commit.ns, leaseKeyOf(thread));
  }
}

const leaseKeyOf = (thread: string): Uint8Array => encodeUtf8(RUN_IDS.queue + thread);
