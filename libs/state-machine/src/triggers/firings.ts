// Sends the runs of triggers, in the commit that advances their cursors. The leader has found the firings.
import { decodeUtf8, encodeUtf8 } from '#codec';
import {
  countFirings,
  type FilterFiring,
  type FireTriggers,
  LIMITS,
  type NewRun,
  RUN_IDS,
  type ScheduleFiring,
  stringifyExactJson,
  type ThrottleReason,
  WAKE_TAGS,
} from '#contracts';
import { Marks } from '../batch/erasure-marks';
import { ChangeRow } from '../rows/change-row';
import { digestOf } from '../runs/results';
import type { RunsCommit } from '../runs/runs-commit';
import { type RunChanges, type StoredFiring, StoredRun, timeText } from '../runs/stored-run';
import { LAST_MS } from '../runs/stored-stay';
import { isQueue, type Threads } from '../runs/threads';
import { changeKey, prefixRange, tagKey } from '../store/keys';
import { nextAllowedMs, withRun } from './rate';
import { NOT_THROTTLED, saveTrigger, type StoredTrigger, triggerIn } from './stored-trigger';

/** A trigger tries a full thread again after a quarter of the time for which it has waited, within these bounds. */
const FULL_THREAD_MS = { shortest: 1_000, longest: 60_000 } as const;
/** Changes of a trigger's thread, merges and imports can leave several unstarted runs. */
const JOIN_CANDIDATES = 8;

/** One reason for a run. */
interface Cause {
  /** Distinguishes it from the other causes of its trigger, also after a restore. */
  readonly name: string;
  readonly objectId?: string;
  /** Returns the field `trigger` of a new run, or of one that it joins. */
  readonly firing: (joined?: StoredFiring) => StoredFiring;
}

/** Returns the delay that `spread_seconds` gives to the runs of a schedule or an object. */
export function spreadMs(commit: RunsCommit, { id, definition }: StoredTrigger, objectId = ''): number {
  const { spread_seconds: seconds } = definition;
  return seconds ? Math.floor(seconds * 1_000 * commit.shareOf(`${commit.name}\n${id}\n${objectId}`)) : 0;
}

export function fire(threads: Threads, action: FireTriggers): void {
  const { commit } = threads;
  const sendsNothing = countFirings(action) === 0;
  for (const firing of action.firings) {
    if (commit.isSpent && !sendsNothing) return;
    const trigger = triggerIn(commit, firing.id);
    if (trigger?.meta?.commit_seq !== firing.version || trigger.isPaused) continue;
    const sender = new Sender(threads, trigger);
    if (action.isFull) sender.noteQuota();
    else if (firing.kind === 'schedule') sender.fireSchedule(firing);
    else sender.fireFilter(firing, { sendsNothing });
    if (sender.trigger !== trigger) saveTrigger(commit, sender.trigger);
  }
}

/** The firings of one trigger within a commit. */
class Sender {
  private readonly commit: RunsCommit;
  /** The runs that this commit has sent, by their tag `firing`. The index of tags doesn't have them yet. */
  private readonly sent = new Map<string, string>();

  constructor(
    private readonly threads: Threads,
    public trigger: StoredTrigger,
  ) {
    this.commit = threads.commit;
  }

  noteQuota(): void {
    if (this.trigger.progress.reason !== 'quota') this.throttle('quota', undefined);
  }

  fireSchedule({ dueMs, missed, nextMs = LAST_MS }: ScheduleFiring): void {
    const { id } = this.trigger;
    const firing = (joined?: StoredFiring): StoredFiring => {
      const earlier = joined ? (Number(joined.missed) || 0) + 1 : 0;
      return { id, due_at: timeText(dueMs), missed: Math.min(earlier + missed, LIMITS.triggerMissed) };
    };
    if (this.send({ name: `${dueMs}`, firing }))
      this.trigger = this.trigger.with({ due_ms: nextMs, ...NOT_THROTTLED });
  }

  fireFilter(
    { changes, next, hasGap }: FilterFiring,
    { sendsNothing }: { readonly sendsNothing: boolean },
  ): void {
    const { commit } = this;
    if (hasGap) this.trigger = this.trigger.with({ gap_ms: commit.tsMs });
    for (const [at, change] of changes.entries()) {
      if (at > 0 && commit.isSpent) return this.moveCursor(change);
      const cause = this.causeAt(change);
      if (cause && !this.send(cause)) return this.moveCursor(change);
      this.trigger = this.trigger.with(NOT_THROTTLED);
    }
    // Storing a cursor is a change, too. If the cursor stayed before it, an idle namespace would never come to rest.
    const isAtEnd = sendsNothing && next[0] > (commit.state.namespace(commit.name)?.commitSeq ?? 0);
    this.trigger = this.trigger.with(NOT_THROTTLED);
    this.moveCursor(isAtEnd ? [commit.seq + 1, 0] : next);
  }

  private moveCursor(cursor: FilterFiring['next']): void {
    const rewound = this.trigger.progress.rewound?.filter(([, last]) => last >= cursor[0]);
    this.trigger = this.trigger.with({ cursor, rewound: rewound?.length ? rewound : undefined });
  }

  /** Returns `undefined` if an erasure or compaction has reached the change since the leader read it. */
  private causeAt([seq, operation]: FilterFiring['next']): Cause | undefined {
    const { state, ns } = this.commit;
    const row = state.rows.get(changeKey(ns, seq, operation));
    if (!row) return undefined;
    state.spend(row.length);
    const objectId = decodeUtf8(new ChangeRow(row).id);
    if (new Marks(state, ns).get(JSON.stringify(objectId)) >= seq) return undefined;
    const { id } = this.trigger;
    return {
      name: `${seq} ${objectId}`,
      objectId,
      firing: () => ({ id, object_id: objectId, commit_seq: seq }),
    };
  }

  /** Sends a run, or joins the unstarted one. Returns `false` if the trigger must wait. */
  private send(cause: Cause): boolean {
    const { threads, commit, trigger } = this;
    const { objectId } = cause;
    const subject = digestOf(commit, `trigger\n${trigger.id}\n${objectId ?? ''}`);
    const thread = trigger.thread ?? subject;
    const name = `${commit.name}\n${trigger.id}\n${cause.name}`;
    const key = digestOf(commit, `key of firing\n${name}`);
    const unstarted = this.unstartedRun(subject, thread);
    if (unstarted) {
      this.join(unstarted, { trigger: cause.firing(unstarted.firing), once_key: key });
      return true;
    }
    const id = digestOf(commit, `firing\n${name}`);
    if (commit.has(RUN_IDS.run + id)) return true;
    if (!this.mayAddRun(thread)) return false;
    const delayMs = objectId === undefined ? 0 : spreadMs(commit, trigger, objectId);
    const fields = {
      thread,
      key,
      retention_seconds: trigger.definition.retention_seconds ?? LIMITS.runRetentionSecondsDefault,
      start_at: delayMs > 0 ? timeText(commit.tsMs + delayMs) : undefined,
      trigger: cause.firing(),
      firing: subject,
      // The handler of an older worker couldn't read the id of the object.
      ...(objectId !== undefined && { later_worker: true, wakes: true }),
    };
    threads.create(StoredRun.create(id, fields, this.newRun));
    this.sent.set(subject, id);
    const recent =
      trigger.runsPerHour === Infinity ? undefined : withRun(trigger.progress.recent ?? [], commit.tsMs);
    this.trigger = trigger.with({ last_run: id, recent });
    return true;
  }

  /**
   * The run gets the idempotency keys of the latest firing, so that they don't depend on which firings have joined. It also gets
   * the current definition: a run of a retired agent would block its thread.
   */
  private join(unstarted: StoredRun, changes: RunChanges): void {
    const { inputJson, metadataJson = 'null', agent } = this.newRun;
    const joined = unstarted.without('agent').with({ agent, ...changes });
    this.threads.save(joined.withJson('input', inputJson).withJson('metadata', metadataJson));
    this.threads.setQueue(unstarted.thread, {});
  }

  private get newRun(): NewRun {
    const { input = null, metadata, agent, timeout_seconds: timeout } = this.trigger.definition;
    const inputJson = stringifyExactJson(input);
    const metadataJson = metadata === undefined ? undefined : stringifyExactJson(metadata);
    this.commit.state.spend(inputJson.length + (metadataJson?.length ?? 0));
    return { inputJson, metadataJson, agent, timeoutMs: timeout && Math.ceil(timeout * 1_000) };
  }

  private unstartedRun(subject: string, thread: string): StoredRun | undefined {
    const { state, ns } = this.commit;
    const prefix = tagKey(ns, encodeUtf8(WAKE_TAGS.firing), encodeUtf8(subject), encodeUtf8(RUN_IDS.run));
    const sent = this.sent.get(subject);
    const ids =
      sent === undefined
        ? Array.from(state.rows.scan({ limit: JOIN_CANDIDATES, ...prefixRange(prefix) }), ([key]) =>
            decodeUtf8(key, prefix.length),
          )
        : [sent];
    return ids.map((id) => this.threads.run(id)).find((run) => run?.isUnstarted && run.thread === thread);
  }

  /** If not, it throttles the trigger. */
  private mayAddRun(thread: string): boolean {
    const { threads, commit, trigger } = this;
    const { recent = [], since_ms: sinceMs = commit.tsMs } = trigger.progress;
    const allowedMs = nextAllowedMs(recent, trigger.runsPerHour, commit.tsMs);
    const queue = commit.head(RUN_IDS.queue + thread);
    const isFull =
      (queue !== undefined && !isQueue(queue)) || threads.queue(thread).ids.length >= LIMITS.threadRuns;
    if (allowedMs > commit.tsMs) this.throttle('rate', allowedMs);
    else if (isFull) this.throttle('thread_full', commit.tsMs + fullThreadDelayMs(commit.tsMs - sinceMs));
    return allowedMs <= commit.tsMs && !isFull;
  }

  private throttle(reason: ThrottleReason, retryMs: number | undefined): void {
    const { since_ms: sinceMs = this.commit.tsMs } = this.trigger.progress;
    this.trigger = this.trigger.with({ reason, since_ms: sinceMs, retry_ms: retryMs });
  }
}

function fullThreadDelayMs(waitedMs: number): number {
  return Math.min(Math.max(Math.floor(waitedMs / 4), FULL_THREAD_MS.shortest), FULL_THREAD_MS.longest);
}
