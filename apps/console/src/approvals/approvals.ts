// Collects the open questions of the runs that match a pattern.
import type { Client, RunQuestion } from '#client';
import { type ListedRun, listRuns, MOST_ROWS } from '../api/runs';
import { textAt } from '../conversations/fields';
import type { AskingRun } from '../conversations/runs/question-card';
import { isName, runId, runsIn } from '../conversations/runs/stored-run';

/** A question stays open when a timer or a child wakes its run. It is found among this many queued and running runs each. */
const WOKEN_RUNS = 100;
/** The number of questions that stay in the list after their answer. */
const SETTLED = 50;
/** Each update reads the outcomes of questions from at most this many namespaces. */
const CHECKED_NAMESPACES = 5;

export interface Approval {
  readonly key: string;
  /** The run when the question was last listed. */
  readonly listed: ListedRun;
  readonly run: AskingRun;
  readonly question: RunQuestion;
  /** The time at which the run began to wait. */
  readonly ts: string;
  readonly isOpen: boolean;
  /** The number of the update that has last read it by its id. */
  readonly checkedIn: number;
}

export interface ApprovalList {
  readonly approvals: readonly Approval[];
  /** Whether there are waiting runs that are older than those that were read. */
  readonly hasOlder: boolean;
}

/**
 * New questions are appended, and answered ones keep their place. Otherwise a click could approve the question that has just
 * moved under the pointer.
 */
export class Approvals {
  private readonly approvals = new Map<string, Approval>();
  private reading: Promise<unknown> = Promise.resolve();
  private updates = 0;

  constructor(
    private readonly client: Client,
    private readonly pattern: string,
  ) {}

  /** Reads follow each other, so that an older result never replaces a newer one. */
  read(pages: number): Promise<ApprovalList> {
    const update = (): Promise<ApprovalList> => this.update(pages);
    return (this.reading = this.reading.then(update, update));
  }

  /** Removes the answered questions, except the last `kept`. */
  clear(kept = 0): void {
    const settled = [...this.approvals.values()].filter(({ isOpen }) => !isOpen);
    for (const { key } of settled.reverse().slice(kept)) this.approvals.delete(key);
  }

  private async update(pages: number): Promise<ApprovalList> {
    const { client, pattern, approvals } = this;
    this.updates++;
    const lists = await Promise.all([
      listRuns(client, pattern, { status: 'waiting', limit: MOST_ROWS }, pages),
      listRuns(client, pattern, { status: 'queued', limit: WOKEN_RUNS }),
      listRuns(client, pattern, { status: 'running', limit: WOKEN_RUNS }),
    ]);
    const open = lists.flatMap(({ items }) => items.toReversed().flatMap((run) => this.approvalsOf(run)));
    for (const one of open.sort((a, b) => a.ts.localeCompare(b.ts))) approvals.set(one.key, one);
    const keys = new Set(open.map(({ key }) => key));
    const unlisted = [...approvals.values()]
      .filter(({ key, isOpen }) => isOpen && !keys.has(key))
      .sort((a, b) => a.checkedIn - b.checkedIn);
    const checked = [...Map.groupBy(unlisted, ({ listed }) => listed.namespace)].slice(0, CHECKED_NAMESPACES);
    await Promise.all(checked.map(([ns, left]) => this.check(ns, left)));
    this.clear(SETTLED);
    return { approvals: [...approvals.values()], hasOlder: lists[0].nextCursor !== undefined };
  }

  private approvalsOf(listed: ListedRun): Approval[] {
    const { namespace, id, created_seq: createdSeq, questions, answers } = listed;
    const run = { body: { id, questions }, answers, timedOut: [], isFinished: false };
    return questions
      .filter((question) => isName(textAt(question, 'id')))
      .map((question) => {
        const key = JSON.stringify([namespace, id, createdSeq, question.id]);
        const ts = this.approvals.get(key)?.ts ?? listed.updated_at;
        return { key, listed, run, question, ts, isOpen: true, checkedIn: 0 };
      });
  }

  /** Reads the runs of questions that the lists no longer have. Most of them are answered or have timed out. */
  private async check(ns: string, left: readonly Approval[]): Promise<void> {
    const ids = [...new Set(left.map(({ listed }) => runId(listed.id)))].slice(0, MOST_ROWS);
    // The namespace may have moved to another region. The lists add the questions again that are still open here.
    const objects = await this.client
      .namespace(ns)
      .getMany(ids, { consistency: 'linearizable' })
      .catch(() => []);
    const runs = new Map(runsIn(objects).map((run) => [run.body.id, run]));
    for (const one of left) {
      const run = runs.get(one.listed.id);
      if (run?.stored.created_seq !== one.listed.created_seq) {
        this.approvals.delete(one.key);
        continue;
      }
      const isOpen = run.body.questions.some(({ id }) => id === one.question.id);
      this.approvals.set(one.key, { ...one, run, isOpen, checkedIn: this.updates });
    }
  }
}
