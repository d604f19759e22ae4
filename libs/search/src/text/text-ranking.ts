import { encodeUtf8 } from '#codec';
import { Dictionary } from '../segments/dictionary';
import type { Candidate, Selection } from '../segments/selection';
import { COUNT_BITS, MAX_COUNT } from './text-content';
import type { TextQuery } from './text-query';
import { termOf } from './words';

/** Parameters of BM25 (Robertson and Zaragoza, 2009): saturation of repeated terms, and weight of a text's length. */
const K1 = 2;
const B = 0.75;

/** The number of words that a prefix can stand for; the shortest are chosen. */
const COMPLETIONS = 64;

/** Returns the selected objects that have a term of the query, the best first, with their exact scores. */
export function textCandidates(selection: Selection, paths: number, query: TextQuery): Iterator<Candidate> {
  const scores = new Float32Array(selection.slots);
  for (let field = 0; field < paths; field++) new TextField(selection, field).score(query, scores);
  return (function* (): Generator<Candidate> {
    for (const slot of selection.bestFirst(scores, 0))
      yield { id: selection.idOf(slot), score: scores[slot]! };
  })();
}

/** Scores the texts at one path by BM25. The statistics cover all live rows, whether they are selected or not. */
class TextField {
  private readonly parts: readonly { start: number; words: Dictionary; terms: Dictionary }[];
  /** Words in each slot; 0 if it is removed. */
  private readonly lengths: Uint32Array;
  /** Zeros, except during {@link postingsOf}. */
  private readonly counts: Uint8Array;
  private texts = 0;
  private totalLength = 0;

  constructor({ parts, slots }: Selection, field: number) {
    this.lengths = new Uint32Array(slots);
    this.counts = new Uint8Array(slots);
    this.parts = parts.map(({ segment, start }) => {
      const lengths = segment.column(`lengths ${field}`, Uint32Array);
      for (let row = 0; row < lengths.length; row++) {
        const length = (this.lengths[start + row] = segment.live[row]! * lengths[row]!);
        this.totalLength += length;
        if (length > 0) this.texts++;
      }
      const dictionary = (name: string): Dictionary => new Dictionary(segment, `${name} ${field}`);
      return { start, words: dictionary('words'), terms: dictionary('terms') };
    });
  }

  /** Adds to the score of each slot that has a term of the query. */
  score({ terms, compounds, prefix }: TextQuery, scores: Float32Array): void {
    // The last word shares its weight with its completions, so that an exact match ranks above them.
    const shared = prefix === undefined ? undefined : termOf(prefix);
    for (const term of terms) this.addScores(scores, this.postingsOf([term]), term === shared ? 0.5 : 1);
    for (const compound of compounds) this.addScores(scores, this.intersection(compound), 1);
    if (prefix !== undefined) this.addScores(scores, this.postingsOf(this.completions(prefix)), 0.5);
  }

  private addScores(scores: Float32Array, postings: readonly number[], weight: number): void {
    const { lengths, texts } = this;
    const rarity = Math.log(1 + (texts - postings.length + 0.5) / (postings.length + 0.5));
    const lengthWeight = (K1 * B * texts) / this.totalLength;
    for (let at = 0; at < postings.length; at++) {
      const posting = postings[at]!;
      const slot = posting >> COUNT_BITS;
      const count = posting & MAX_COUNT;
      const saturation = count + K1 * (1 - B) + lengthWeight * lengths[slot]!;
      scores[slot]! += (weight * rarity * count * (K1 + 1)) / saturation;
    }
  }

  /** Merges the postings of all words of these terms, as if they were one word. Their rows become slots. */
  private postingsOf(terms: Iterable<string>): readonly number[] {
    const { counts, lengths } = this;
    const found: number[] = [];
    const add = (start: number, postings: Uint32Array): void => {
      for (let at = 0; at < postings.length; at++) {
        const slot = start + (postings[at]! >> COUNT_BITS);
        if (lengths[slot] === 0) continue;
        if (counts[slot] === 0) found.push(slot);
        counts[slot] = Math.min(MAX_COUNT, counts[slot]! + (postings[at]! & MAX_COUNT));
      }
    };
    for (const key of Array.from(terms, (term) => encodeUtf8(term)))
      for (const { start, words, terms } of this.parts)
        for (const word of terms.postingsOf(key)) add(start, words.postingsAt(word));
    for (let at = 0; at < found.length; at++) {
      const slot = found[at]!;
      found[at] = (slot << COUNT_BITS) | counts[slot]!;
      counts[slot] = 0;
    }
    return found;
  }

  /** Returns postings for the slots that have all terms, with the count of the least frequent one. */
  private intersection([first = '', ...others]: readonly string[]): readonly number[] {
    return others.reduce(
      (shared, term) => {
        if (shared.length === 0) return shared;
        const bySlot = new Map(shared.map((posting) => [posting >> COUNT_BITS, posting]));
        const next: number[] = [];
        for (const posting of this.postingsOf([term])) {
          const other = bySlot.get(posting >> COUNT_BITS);
          if (other !== undefined) next.push(Math.min(posting, other));
        }
        return next;
      },
      this.postingsOf([first]),
    );
  }

  /** Returns the terms of a prefix, and of the words in live rows that begin with it. */
  private completions(prefix: string): ReadonlySet<string> {
    const found = new Set<string>();
    for (const { start, words } of this.parts) {
      const isLive = (posting: number): boolean => this.lengths[start + (posting >> COUNT_BITS)]! > 0;
      for (let [at, end] = words.range(encodeUtf8(prefix)); at < end; at++) {
        const word = words.keyAt(at);
        if (!found.has(word) && words.postingsAt(at).some(isLive)) found.add(word);
      }
    }
    const shortest = [...found].sort((left, right) => left.length - right.length || (left < right ? -1 : 1));
    return new Set([prefix, ...shortest.slice(0, COMPLETIONS)].map(termOf));
  }
}
