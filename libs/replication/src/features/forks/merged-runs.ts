import { type ComparedStream, RUN_IDS, RUN_TYPES, StateError, type Tags, WAKE_TAGS } from '#contracts';
import { resultsOf } from '#state-machine';

const UNFINISHED: readonly string[] = ['queued', 'running', 'waiting'];

/** An object that doesn't exist has no fields. */
interface Version {
  readonly id?: string;
  readonly type?: string;
  readonly tags?: Tags;
}

/**
 * Makes a merge take a run, its results, its events and its taken messages from the same side. A run without its results
 * repeats effects.
 */
export class MergedRuns {
  /** The beginnings of the ids of the fork's results that the origin may have deleted. */
  readonly resultsToRestore: string[] = [];
  private readonly keptKeys = new Set<string>();
  private readonly takenKeys = new Set<string>();
  private readonly keptRuns = new Set<string>();
  /** The ids of the takers of messages that are still queued in the origin, by the ids of those and of their events. */
  private readonly takers = new Map<string, string>();
  private readonly contestedFailures = new Set<string>();
  /** The failures that the origin could no longer retry, and the ids of the successors that only the fork has. */
  private readonly supersededFailures = new Set<string>();
  private readonly newSuccessors = new Set<string>();
  private readonly unfinishedRuns: Version[] = [];

  /** The origin has changed or deleted an object that permitted a retry at the time of the fork. */
  superseded(failureId: string): void {
    this.supersededFailures.add(failureId);
  }

  /** Both sides have changed an object. */
  resolved(takesTheirs: boolean, ours: Version, theirs: Version): void {
    // The origin may have started a later run, so the fork's failure must not permit a retry.
    const thread = (ours.tags ?? theirs.tags)?.['thread'];
    if (thread !== undefined) this.contestedFailures.add(RUN_IDS.failure + thread);
    if (!takesTheirs && ours.id !== undefined) this.keptRuns.add(ours.id);
    // A successor that only the origin has still needs the results.
    const isContinued = ours.tags?.['successor'] !== undefined && theirs.tags?.['successor'] === undefined;
    if (takesTheirs && !isContinued) this.resultsToRestore.push(...keysOf(theirs).map(resultsOf));
    else for (const key of [ours, theirs].flatMap(keysOf)) this.keptKeys.add(key);
  }

  /** The fork's version of an object replaces that of the origin. Throws if that is not safe. */
  taken(ours: Version, theirs: Version): void {
    // Its worker has effects and output that the fork lacks.
    if (ours.type === RUN_TYPES.run && ours.tags?.['status'] === 'running')
      throw new StateError(
        'conflict',
        `The merge would replace the running run ${JSON.stringify(ours.id)}. Stop it, or wait for it.`,
      );
    for (const key of keysOf(theirs)) this.takenKeys.add(key);
    const { successor, status = '', events, [WAKE_TAGS.takenBy]: taker } = theirs.tags ?? {};
    if (taker !== undefined && ours.tags?.['status'] === 'queued')
      for (const id of [ours.id, events]) if (id !== undefined) this.takers.set(id, RUN_IDS.run + taker);
    if (successor !== undefined && ours.tags?.['successor'] === undefined)
      this.newSuccessors.add(RUN_IDS.run + successor);
    if (theirs.type === RUN_TYPES.run && UNFINISHED.includes(status)) this.unfinishedRuns.push(theirs);
  }

  /** Throws if the merge would continue a failed run whose retry the origin refuses. Call it after all comparisons. */
  checkSuccessors(): void {
    for (const { id = '', tags = {} } of this.unfinishedRuns)
      if (this.newSuccessors.has(id) && this.supersededFailures.has(RUN_IDS.failure + (tags['thread'] ?? '')))
        throw new StateError(
          'conflict',
          `The merge would add the successor ${JSON.stringify(id)}, but its thread has continued here. Stop it in the fork, or wait for it.`,
        );
  }

  /** Whether an object is a result or a message of a run that the origin keeps, or the failure of a thread with a conflict. */
  ignores(id: string): boolean {
    if (this.contestedFailures.has(id) || this.hasDiscardedTaker(id)) return true;
    return id.startsWith(RUN_IDS.result) && this.keptKeys.has(id.split('/')[2] ?? '');
  }

  /** Events are only added with their run, which the origin may have erased. */
  ignoresStream({ id, incarnation }: ComparedStream): boolean {
    if (!id.startsWith(RUN_IDS.events)) return false;
    if (this.hasDiscardedTaker(id)) return true;
    const key = id.slice(RUN_IDS.events.length);
    return this.keptKeys.has(key) || (incarnation === '' && !this.takenKeys.has(key));
  }

  /** Whether a message was taken in the fork by a run of which the origin keeps its own version. */
  private hasDiscardedTaker(id: string): boolean {
    const taker = this.takers.get(id);
    return taker !== undefined && this.keptRuns.has(taker);
  }
}

function keysOf({ type, tags: { events = '' } = {} }: Version): readonly string[] {
  return type === RUN_TYPES.run && events.startsWith(RUN_IDS.events)
    ? [events.slice(RUN_IDS.events.length)]
    : [];
}
