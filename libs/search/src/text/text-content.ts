import type { SingularPath } from '#state-machine';
import { hideValue, stepsOf, stringsOf, valueAt } from '../bodies';
import { Dictionary, DictionaryDraft } from '../segments/dictionary';
import type { Content } from '../segments/draft';
import type { Columns, Segment } from '../segments/segment';
import { forEachWord, termOf, type Visitor } from './words';

/** A posting of a word is one integer: a row, and in these low bits the number of times that the word occurs there. */
export const COUNT_BITS = 6;
export const MAX_COUNT = (1 << COUNT_BITS) - 1;

export interface TextFields {
  readonly paths: readonly string[];
  /** The path of the vector, which is no text. */
  readonly hidden: string | undefined;
}

/**
 * The words of a draft. Each path has a dictionary from words to rows, one from terms to the numbers of their words, and
 * the number of words in each row. So a long text doesn't dilute a match in the title.
 */
export class TextContent implements Content {
  private readonly fields: readonly { path: SingularPath; words: DictionaryDraft; lengths: number[] }[];
  private readonly hidden: SingularPath;
  private rows = 0;

  constructor({ paths, hidden = '$' }: TextFields) {
    this.fields = paths.map((path) => ({ path: stepsOf(path), words: new DictionaryDraft(), lengths: [] }));
    this.hidden = stepsOf(hidden);
  }

  get bytes(): number {
    return this.fields.reduce((sum, { words }) => sum + words.bytes, 0);
  }

  add(body: unknown): boolean {
    hideValue(body, this.hidden);
    const row = this.rows;
    for (const { path, words, lengths } of this.fields) {
      let length = 0;
      const count: Visitor = (word, _start, _end, isVariant) => {
        const postings = words.get(word);
        const last = postings?.at(-1) ?? -1;
        if (!isVariant) length++;
        if (last >> COUNT_BITS !== row) words.add(word, (row << COUNT_BITS) | 1, postings);
        else if ((last & MAX_COUNT) < MAX_COUNT) postings![postings!.length - 1] = last + 1;
      };
      for (const text of stringsOf(valueAt(body, path))) forEachWord(text, count);
      lengths[row] = length;
      if (length > 0) this.rows = row + 1;
    }
    return this.rows > row;
  }

  copy(segment: Segment, rows: Int32Array): void {
    this.fields.forEach(({ words, lengths }, field) => {
      words.copy(new Dictionary(segment, `words ${field}`), rows, COUNT_BITS);
      segment.column(`lengths ${field}`, Uint32Array).forEach((length, row) => {
        if (rows[row]! >= 0) lengths[rows[row]!] = length;
      });
    });
    this.rows += segment.liveRows;
  }

  finish(columns: Columns): void {
    this.fields.forEach(({ words, lengths }, field) => {
      const terms = new DictionaryDraft();
      words.finish(`words ${field}`, columns).forEach((word, number) => terms.add(termOf(word), number));
      terms.finish(`terms ${field}`, columns);
      columns.set(`lengths ${field}`, new Uint32Array(lengths.slice(0, this.rows)));
    });
  }
}
