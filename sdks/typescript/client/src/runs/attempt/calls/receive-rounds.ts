// Each wait and take of `receive` is a round, whose name is unique among the sleeps of its run.
//
// The calls with the same name and topic use one list of rounds in its order. A round that has lost a race stays the next one.
// So every attempt gets each stored take once and in order, even if its races have other winners.
import { type Journal, placeOf } from '../journal.js';
import { nameOfRound, type SleepRounds } from './sleep-rounds.js';

/** The calls of `receive` that share a list of rounds. */
export interface Series {
  /** The step and the task of the caller. Unlike a lane, it is the same in each try of that step. */
  readonly scope: string;
  readonly name: string;
  readonly topic?: string | undefined;
}

/** The position of a lane in a list of rounds. */
interface Cursor {
  count: number;
  readonly closed: string[];
}

export interface Round {
  readonly name: string;
  /** Leaves the round to the next call, because the handler has not got its outcome. */
  readonly close: () => void;
}

const keyOf = ({ scope, name, topic = '' }: Series): string => `${scope}\n${name}\n${topic}`;

export class ReceiveRounds {
  private readonly lists = new Map<string, string[]>();
  private readonly cursors = new Map<string, Cursor>();
  /** The rounds after whose empty take a call has waited again. */
  private readonly continued: Set<string>;
  private readonly outdated: Set<string>;
  /** The timeout with which each round has begun to wait in this attempt. */
  private readonly timeouts = new Map<string, number>();
  private readonly highestRounds = new Map<string, number>();

  constructor(
    private readonly journal: Journal,
    private readonly sleeps: SleepRounds,
  ) {
    for (const note of journal.notesOf('receive')) this.add(note, note.round);
    this.continued = new Set(journal.notesOf('empty').map(({ name }) => name));
    this.outdated = new Set(journal.notesOf('outdated').map(({ name }) => name));
  }

  begin(lane: string, series: Series, seconds = Infinity): Round {
    const key = keyOf(series);
    const cursor = this.cursors.get(`${lane}\n${key}`) ?? { count: 0, closed: [] };
    this.cursors.set(`${lane}\n${key}`, cursor);
    while (cursor.closed[0] !== undefined && this.isOutdated(cursor.closed[0], seconds))
      cursor.closed.shift();
    const name = cursor.closed.shift() ?? this.roundAt(series, cursor.count++);
    if (seconds > 0 && !this.timeouts.has(name)) this.timeouts.set(name, seconds);
    return { name, close: () => void cursor.closed.push(name) };
  }

  /** Whether a call needs another round after an empty take. A replay repeats that, even if its time has run out since. */
  continuesAfter({ name }: Round, hasTime: boolean): boolean {
    if (hasTime && !this.continued.has(name)) {
      this.continued.add(name);
      this.journal.addNote({ type: 'empty', name });
    }
    return this.continued.has(name);
  }

  /** A closed round keeps its deadline, so a call with another timeout leaves it. A replay repeats that choice. */
  private isOutdated(name: string, seconds: number): boolean {
    const { results } = this.journal;
    const hasOutcome = results.has(placeOf('sleep', name)) || results.has(placeOf('messages', name));
    const hasOtherTimeout = seconds > 0 && (this.timeouts.get(name) ?? seconds) !== seconds;
    if (hasOtherTimeout && !hasOutcome && !this.outdated.has(name)) {
      this.outdated.add(name);
      this.journal.addNote({ type: 'outdated', name });
    }
    return this.outdated.has(name);
  }

  private roundAt(series: Series, index: number): string {
    const known = this.lists.get(keyOf(series))?.[index];
    if (known !== undefined) return known;
    let round = (this.highestRounds.get(series.name) ?? 0) + 1;
    while (this.isUsed(nameOfRound(series.name, round))) round += 1;
    this.journal.addNote({ type: 'receive', ...series, round });
    return this.add(series, round);
  }

  /** A retry from a step deletes the notes, so only the stored steps show the rounds inside them. */
  private isUsed(roundName: string): boolean {
    return this.sleeps.has(roundName) || this.journal.skipped.has(placeOf('sleep', roundName));
  }

  private add(series: Series, round: number): string {
    const roundName = nameOfRound(series.name, round);
    const list = this.lists.get(keyOf(series)) ?? [];
    this.lists.set(keyOf(series), list);
    list.push(roundName);
    this.highestRounds.set(series.name, round);
    this.sleeps.reserve(roundName);
    return roundName;
  }
}
