// A sleep that is called again after it has returned waits again. The server starts each name once, so each round has its own.
import { beginningOf } from '../../../unicode.js';
import { type Journal, placeOf } from '../journal.js';
import { ROOT_LANE } from '../../replay/messages.js';
import { REPEATED_NAME_BYTES } from '../../run.js';

/**
 * A worker of 0.3 has returned from a repeated sleep at once, and has taken no notes. A replay does the same until it has
 * caught up, but only so often, because a deploy may have removed the missing step.
 */
const PASSED_ROUNDS = 1_000;

export const nameOfRound = (name: string, round: number): string =>
  round === 1 ? name : `${beginningOf(name, REPEATED_NAME_BYTES)} (round ${round})`;

export class SleepRounds {
  /** The rounds of earlier attempts by their calls, and their names. */
  private readonly recorded = new Map<string, number>();
  private readonly recordedNames = new Set<string>();
  private readonly counts = new Map<string, number>();
  private readonly latestRounds = new Map<string, number>();
  private readonly returned = new Set<string>();
  /** The names that sleeps of this attempt have got, and those of the rounds of `receive`. */
  private readonly begun = new Set<string>();
  private readonly reserved = new Set<string>();

  constructor(private readonly journal: Journal) {
    for (const note of journal.notes) {
      if (note.type === 'receive') this.reserve(nameOfRound(note.name, note.round));
      if (note.type !== 'sleep') continue;
      this.recorded.set(`${note.lane}\n${note.name}\n${note.count}`, note.round);
      this.recordedNames.add(nameOfRound(note.name, note.round));
    }
  }

  /** Returns the name of the round for which a call waits. */
  begin(lane: string, name: string): string {
    const count = (this.counts.get(`${lane}\n${name}`) ?? 0) + 1;
    this.counts.set(`${lane}\n${name}`, count);
    let round = this.recorded.get(`${lane}\n${name}\n${count}`);
    if (round === undefined) {
      round = this.latestRounds.get(name) ?? 1;
      const wasPassed =
        lane === ROOT_LANE && this.recorded.size === 0 && this.journal.isBehind && count <= PASSED_ROUNDS;
      const isUsed = (roundName: string): boolean =>
        this.reserved.has(roundName) || (!wasPassed && this.isOver(lane, roundName));
      while (isUsed(nameOfRound(name, round))) round += 1;
      // A replay can skip other lanes, so it can't count their rounds. The first note shows that this run has rounds.
      const isFirst = this.recorded.size === 0 && this.latestRounds.size === 0;
      if (lane !== ROOT_LANE || wasPassed || isFirst)
        this.journal.addNote({ type: 'sleep', lane, name, count, round });
    }
    this.latestRounds.set(name, round);
    this.begun.add(nameOfRound(name, round));
    return nameOfRound(name, round);
  }

  end(roundName: string): void {
    this.returned.add(roundName);
  }

  /** Keeps sleeps from using a name. */
  reserve(roundName: string): void {
    this.reserved.add(roundName);
  }

  has(roundName: string): boolean {
    return this.begun.has(roundName) || this.recordedNames.has(roundName) || this.reserved.has(roundName);
  }

  private isOver(lane: string, roundName: string): boolean {
    const { results, skipped } = this.journal;
    const place = placeOf('sleep', roundName);
    const isOfOtherCall = lane === ROOT_LANE ? skipped.has(place) : this.recordedNames.has(roundName);
    return this.returned.has(roundName) || (isOfOtherCall && results.has(place));
  }
}
