import { encodeUtf8 } from '#codec';
import { type Lease, RUN_IDS, RUN_TYPES } from '#contracts';
import { findValue } from '../json/json-spans';
import { dropLease, holdLease } from '../leases/apply-lease';
import { type HeadRow, readLabels } from '../rows/head-row';
import { heldLease, type LeaseRow } from '../rows/lease-row';
import { closeEvents } from './events';
import type { RunsCommit } from './runs-commit';
import { fieldsAt, isRunName, isUnfinished, resultsOf, StoredRun } from './stored-run';
import { after } from './transitions';

/** The runs of a thread in order. Only the first one can start. */
export interface Queue {
  readonly ids: readonly string[];
  /** Whether no worker claims it, because its first run waits for an answer. */
  readonly waits: boolean;
  /** The time of the first run's retry, or 0. */
  readonly notBeforeMs: number;
}

const NO_QUEUE: Queue = { ids: [], waits: false, notBeforeMs: 0 };

export const isQueue = ({ labels }: HeadRow): boolean => readLabels(labels).type.startsWith(RUN_TYPES.queue);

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
    this.commit.put(run.toPut());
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
    const waits =
      (changes.waits ?? kept.waits) &&
      first?.thread === thread &&
      first.status === 'waiting' &&
      first.questions.length > 0;
    const notBeforeMs = first?.isFinished === false ? (changes.notBeforeMs ?? kept.notBeforeMs) : 0;
    const queue = { ids, waits, notBeforeMs };
    this.queues.set(thread, queue);

    const id = RUN_IDS.queue + thread;
    const head = this.commit.head(id);
    if (head && !isQueue(head)) return;
    if (ids.length === 0 || !isRunName(thread)) return this.commit.delete(id);
    const type = first?.needsLaterWorker ? RUN_TYPES.laterQueue : RUN_TYPES.queue;
    const isSame =
      waits === before.waits &&
      notBeforeMs === before.notBeforeMs &&
      ids.join('\n') === before.ids.join('\n');
    if (isSame && head && readLabels(head.labels).type === type) return;
    const tags = { thread, state: waits ? 'waiting' : 'ready' };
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

  dequeue(thread: string, id: string): void {
    this.setQueue(thread, { ids: this.queue(thread).ids.filter((one) => one !== id) });
  }

  /** Stores a run that has got its final status. */
  finish(run: StoredRun): StoredRun {
    const finished = this.save(run.with({ questions: [] }));
    this.cleanUp(finished);
    return finished;
  }

  /** Stops a run without its worker. The tag `stopping` stays, so that the worker ends the handler. */
  terminate(run: StoredRun, error?: string): void {
    const isRunning = run.status === 'running';
    if (isRunning) this.release(run.thread);
    this.finish(after(run, 'stop', { error }).with({}, isRunning));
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
