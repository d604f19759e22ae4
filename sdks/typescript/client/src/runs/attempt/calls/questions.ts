// The questions of a run. An answer applies only to the data that was shown, so other data makes another question.
import { RunFailed } from '../../../errors.js';
import { beginningOf } from '../../../unicode.js';
import { placeOf } from '../journal.js';
import { canonicalJson } from '../output/output-set.js';
import type { AttemptParts } from '../parts.js';
import type { StoredQuestion } from '../../protocol/routes.js';
import { REPEATED_NAME_BYTES } from '../../run.js';

/** A run fails if the data of a question changes this often in a row. */
const REPEATS = 5;

/** The place of a question among those with its name: 1 for `approve`, 2 for `approve.2`. */
const numberOf = ({ id, name = id }: StoredQuestion): number =>
  id === name ? 1 : Number(id.slice(id.lastIndexOf('.') + 1));

export class Questions {
  /** The questions of earlier attempts and of this one, by their ids. */
  private readonly known = new Map<string, StoredQuestion>();
  /** The ids that the server has, and those that the handler has asked or replaced in this attempt. */
  private readonly announced: Set<string>;
  private readonly reached = new Set<string>();
  /** The ids that a retry has freed. The server opens such a question again, with new data. */
  private readonly discarded = new Set<string>();
  /** By the ids of questions: the lane of each call that has got their timeout in this attempt. */
  private readonly timeouts = new Map<string, string[]>();

  constructor(private readonly parts: AttemptParts) {
    const { run, unanswered } = parts.claimed;
    for (const { id, discarded, timed_out: isOver } of unanswered)
      if (discarded && !isOver) this.discarded.add(id);
    for (const question of [...run.answers, ...unanswered, ...run.questions])
      if (!this.discarded.has(question.id)) this.set(question);
    this.announced = new Set(this.known.keys());
  }

  /** The open questions of earlier attempts that a replay may still reach. */
  get unreached(): readonly string[] {
    return this.parts.claimed.run.questions.flatMap(({ id }) => (this.reached.has(id) ? [] : id));
  }

  get(id: string): StoredQuestion {
    return this.known.get(id) as StoredQuestion;
  }

  set(question: StoredQuestion): void {
    this.known.set(question.id, question);
  }

  /** Returns the id of the question with this name and data, and that of the first question that it has replaced. */
  reach(asked: StoredQuestion, lane: string): { readonly id: string; readonly firstId: string } {
    const { journal, driver } = this.parts;
    const named = [...this.known.values()]
      .filter(({ id, name = id }) => name === asked.id)
      .sort((left, right) => numberOf(left) - numberOf(right));
    const json = canonicalJson(asked.data);
    const isUsedUp = (question: StoredQuestion, at: number): boolean =>
      question.timed_out === true &&
      this.hasGotTimeout(question.id, named[at - (question.repeats ?? 0)]?.id, lane);
    let at = named.findIndex(
      (question, index) => canonicalJson(question.data ?? null) === json && !isUsedUp(question, index),
    );
    if (at < 0) at = named.push(this.create(asked, named.at(-1))) - 1;
    const { id, repeats = 0 } = named[at] as StoredQuestion;
    const versions = named.slice(Math.max(0, at - repeats), at + 1);
    for (const version of versions) {
      this.reached.add(version.id);
      journal.reach(placeOf('question', version.id), driver.scopes.effects);
    }
    return { id, firstId: versions[0]?.id ?? id };
  }

  noteTimeout(id: string, lane: string): void {
    this.timeouts.set(id, [...(this.timeouts.get(id) ?? []), lane]);
  }

  isAnnounced(id: string): boolean {
    return this.announced.has(id);
  }

  /** Returns questions for a report. The server appends an event for each new one, and has the data of the others. */
  announce(ids: readonly string[]): readonly Partial<StoredQuestion>[] {
    return ids.map((id) => {
      if (this.announced.has(id)) return { id };
      const question = this.get(id);
      this.announced.add(id);
      if (!question.repeats) this.parts.journal.noteNews();
      this.parts.output.addQuestion(question);
      return question;
    });
  }

  /**
   * A question that is asked after its timeout is a new one. A replay gets that timeout as often as the notes of its lane
   * have it. It may skip the lane that has got it.
   */
  private hasGotTimeout(id: string, firstId = id, lane: string): boolean {
    const place = placeOf('question', firstId);
    const noted = this.parts.journal.earlierOutcomes(place);
    const got = this.timeouts.get(id) ?? [];
    const notedHere = noted.filter((other) => other === lane).length;
    const isUsedUp =
      notedHere > 0
        ? got.filter((other) => other === lane).length >= notedHere
        : got.length + noted.length > 0;
    if (isUsedUp) this.reached.add(id);
    return isUsedUp;
  }

  private create(asked: StoredQuestion, last: StoredQuestion | undefined): StoredQuestion {
    const { driver, warn } = this.parts;
    const { id: name, data } = asked;
    let id = name;
    for (let number = 2; this.known.has(id); number++)
      id = `${beginningOf(name, REPEATED_NAME_BYTES)}.${number}`;
    const repeats = last && !this.reached.has(last.id) ? (last.repeats ?? 0) + 1 : 0;
    if (repeats > 0) {
      const [before, now] = [last?.data, data].map((value) => canonicalJson(value ?? null).slice(0, 500));
      const change = `the data of question ${JSON.stringify(name)} has changed from ${before} to ${now}`;
      const advice = 'compute data that varies, such as a time, within once';
      if (repeats > REPEATS)
        throw driver.fail(new RunFailed(`${change}, ${repeats} times in a row; ${advice}`));
      warn(`${change}, so it is asked again as ${JSON.stringify(id)}; ${advice}`);
    }
    const first = this.discarded.has(id) ? { ...asked, repeats } : asked;
    const question = id === name ? first : { ...asked, id, name, repeats };
    this.set(question);
    return question;
  }
}
