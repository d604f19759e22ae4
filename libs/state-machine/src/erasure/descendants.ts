// Extends an erasure to the descendants of its threads and runs: their runs, and the conversations that adapters have stored
// for them. Other objects never match, even if their id has that of a child. See docs/adr/0250-lineage.md.
import { decodeUtf8 } from '#codec';
import { RUN_IDS, RUN_TYPES, type Tags } from '#contracts';
import type { ChangeRow } from '../rows/change-row';
import { conversationOf } from '../rows/conversations';
import { readLabels } from '../rows/head-row';
import type { Digest } from '../rows/object-row';
import { matchesWholeThreads } from '../runs/filters';
import { childIdsIn, childKey, lineageIn, threadDigest } from '../runs/lineage';
import { StoredRun } from '../runs/stored-run';
import type { Marks } from '../batch/erasure-marks';
import type { Selector } from './selector';

const EVENTS_ID = /^runs\/events\/([0-9a-f]{32})$/;
/** The work of a digest, and of reading its mark. */
const LOOKUP_BYTES = 512;
/** An id can be used again after its run has expired. A child is compared with this many of those runs. */
const RUNS_PER_ID = 1_000;
const HAS_MARKS = 'descendants';

type Version = Pick<ChangeRow, 'id' | 'labels' | 'createdSeq'>;

interface Step {
  readonly erasureId: number;
  readonly rules: number;
  readonly marks: Marks;
  readonly digest: Digest;
  readonly spend: (bytes: number) => void;
  /** Requests another pass over the objects and versions. */
  readonly repeat: () => void;
}

/**
 * A thread is marked when its first object is found. A marked thread also loses the objects that were created after the
 * request, because a child keeps writing until the deletion of its run fences it.
 */
export class Descendants {
  /** The digests of the threads that the request names. */
  private readonly roots = new Set<string>();
  private hasMarks: boolean;

  constructor(
    private readonly step: Step,
    selectors: readonly Selector[],
  ) {
    for (const { filter } of selectors)
      for (const thread of [filter.runsOf, matchesWholeThreads(filter) ? filter.tags?.['thread'] : undefined])
        if (thread !== undefined) this.roots.add(threadDigest(step.digest, thread));
    this.hasMarks = step.marks.get(this.scoped(HAS_MARKS)) > 0;
  }

  /** Whether a version belongs to a descendant. If so, its thread is marked. */
  includes({ id, labels, createdSeq }: Version, json: () => Uint8Array): boolean {
    if (this.roots.size === 0 && !this.hasMarks) return false;
    const text = decodeUtf8(id);
    const { tags } = readLabels(labels);
    if (this.includesObject(text, tags, createdSeq)) return true;
    return text.startsWith(RUN_IDS.run) && this.includesChild(tags, json);
  }

  /** Like {@link includes}, without the children that only their body connects to an erased run. */
  includesObject(id: string, tags: Tags, createdSeq: number): boolean {
    if (this.roots.size === 0 && !this.hasMarks) return false;
    const isErased = (thread: string): boolean => this.includesThread(thread, createdSeq);
    if (id.startsWith(RUN_IDS.all)) return childIdsIn(tags['thread'] ?? '').some(isErased);
    const conversation = conversationOf(id);
    if (conversation === undefined) return false;
    if (childIdsIn(conversation).some(isErased) || this.isMarked(`session ${conversation}`)) return true;
    // The Claude Agent SDK generates the ids of its sessions, so their head names the thread.
    if (!childIdsIn(tags['run_thread'] ?? '').some(isErased)) return false;
    this.mark(`session ${conversation}`);
    return true;
  }

  /** Receives each matching version of an object that is gone. If that is a run, its children match from now on. */
  follow({ id, labels }: Version, { wasLive = false } = {}): void {
    const { type, tags } = readLabels(labels);
    if (type !== RUN_TYPES.run) return;
    // Its worker may have written behind the scan.
    if (wasLive && tags['parent'] !== undefined) this.step.repeat();
    const key = EVENTS_ID.exec(tags['events'] ?? '')?.[1];
    if (tags['children'] === undefined || key === undefined) return;
    if (this.step.marks.add(this.scoped(`keys of ${decodeUtf8(id)}`), key)) this.afterNewMark();
  }

  /** Erases a further thread whose name has the form of a child's. */
  addThread(thread: string): void {
    this.mark(`thread ${threadDigest(this.step.digest, thread)}`);
  }

  private includesThread(thread: string, createdSeq: number): boolean {
    this.step.spend(LOOKUP_BYTES);
    const own = threadDigest(this.step.digest, thread);
    if (this.isMarked(`thread ${own}`)) return true;
    const isBeforeRequest = createdSeq <= this.step.erasureId;
    const root = lineageIn(thread);
    const hasErasedAncestor = (isBeforeRequest && this.roots.has(root)) || this.isMarked(`thread ${root}`);
    if (hasErasedAncestor) this.mark(`thread ${own}`);
    return hasErasedAncestor;
  }

  /** The tag `parent` is not enough: a run of another user may have had the same id. */
  private includesChild({ parent }: Tags, json: () => Uint8Array): boolean {
    const { marks, digest, spend, rules } = this.step;
    if (parent === undefined || !this.hasMarks) return false;
    const keys = marks.members(this.scoped(`keys of ${RUN_IDS.run}${parent}`), RUNS_PER_ID);
    if (keys.length === 0) return false;
    const bytes = json();
    spend(bytes.length + LOOKUP_BYTES * keys.length);
    const child = StoredRun.parse(bytes, { rules });
    const name = child?.name('parent_name') ?? '';
    const round = child?.hasErrorRules ? child.count('round') : 0;
    if (!child || !keys.some((key) => childKey(digest, key, name, round) === child.key)) return false;
    this.mark(`thread ${threadDigest(digest, child.thread)}`);
    return true;
  }

  private isMarked(name: string): boolean {
    if (!this.hasMarks) return false;
    this.step.spend(LOOKUP_BYTES);
    return this.step.marks.get(this.scoped(name)) > 0;
  }

  private mark(name: string): void {
    if (this.isMarked(name)) return;
    this.step.marks.raise(this.scoped(name), 1);
    this.afterNewMark();
  }

  private afterNewMark(): void {
    if (!this.hasMarks) this.step.marks.raise(this.scoped(HAS_MARKS), 1);
    this.hasMarks = true;
    this.step.repeat();
  }

  /** Marks stay until the next round, and must not affect a later erasure. */
  private scoped(name: string): string {
    return `${this.step.erasureId} ${name}`;
  }
}
