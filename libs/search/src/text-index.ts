import type { TextQuery } from './text-query';
import { forEachWord, termOf, type Visitor } from './words';

/** Parameters of BM25 (Robertson and Zaragoza, 2009): saturation of repeated terms, and weight of a text's length. */
const K1 = 2;
const B = 0.75;

/** The number of words that a prefix can stand for; the shortest are chosen. */
const COMPLETIONS = 64;

/** A posting is one integer: a slot, and in these low bits the number of times that the term occurs there. */
const COUNT_BITS = 6;
const MAX_COUNT = (1 << COUNT_BITS) - 1;

/** Estimated memory of a posting, and of a word with its term, without their characters. */
const POSTING_BYTES = 10;
const WORD_BYTES = 320;

/** An inverted index that scores texts by BM25. The caller numbers the texts with slots. */
export class TextIndex {
  bytes = 0;
  private readonly terms = new Map<string, number[]>();
  /** The same lists by the words of each term. Prefixes need the words, and it saves stemming them again. */
  private readonly words = new Map<string, number[]>();
  /** Words in each slot; 0 after its removal. */
  private readonly lengths: number[] = [];
  private texts = 0;
  private totalLength = 0;

  /** The slot must be new, or have been removed before the last {@link purge}. */
  add(slot: number, texts: readonly string[]): void {
    let length = 0;
    const count: Visitor = (word, _start, _end, isVariant) => {
      const postings = this.words.get(word) ?? this.addWord(word);
      const last = postings.at(-1) ?? -1;
      if (!isVariant) length++;
      if (last >> COUNT_BITS !== slot) {
        postings.push((slot << COUNT_BITS) | 1);
        this.bytes += POSTING_BYTES;
      } else if ((last & MAX_COUNT) < MAX_COUNT) postings[postings.length - 1] = last + 1;
    };
    for (const text of texts) forEachWord(text, count);
    this.lengths[slot] = length;
    this.totalLength += length;
    if (length > 0) this.texts++;
  }

  private addWord(part: string): number[] {
    // A substring would keep its whole text in memory.
    const word = Buffer.from(part).toString();
    const term = termOf(word);
    const postings = this.terms.get(term) ?? [];
    this.terms.set(term, postings);
    this.words.set(word, postings);
    this.bytes += bytesOf(word);
    return postings;
  }

  remove(slot: number): void {
    const length = this.lengths[slot]!;
    this.lengths[slot] = 0;
    this.totalLength -= length;
    if (length > 0) this.texts--;
  }

  /** Deletes the postings of removed slots, and the words that no longer occur. */
  purge(): void {
    this.bytes = 0;
    for (const [term, postings] of this.terms) {
      let kept = 0;
      for (const posting of postings)
        if (this.lengths[posting >> COUNT_BITS]! > 0) postings[kept++] = posting;
      postings.length = kept;
      this.bytes += kept * POSTING_BYTES;
      if (kept === 0) this.terms.delete(term);
    }
    for (const [word, postings] of this.words) {
      if (postings.length === 0) this.words.delete(word);
      else this.bytes += bytesOf(word);
    }
  }

  /** Adds to the score of each slot that has a term of the query. */
  score({ terms, compounds, prefix }: TextQuery, scores: Float32Array): void {
    // The last word shares its weight with its completions, so that an exact match ranks above them.
    const shared = prefix === undefined ? undefined : termOf(prefix);
    for (const term of terms) this.addScores(scores, this.terms.get(term) ?? [], term === shared ? 0.5 : 1);
    for (const compound of compounds) this.addScores(scores, this.intersection(compound), 1);
    if (prefix !== undefined) this.addScores(scores, this.completions(prefix), 0.5);
  }

  private addScores(scores: Float32Array, postings: readonly number[], weight: number): void {
    const { lengths, texts } = this;
    let matches = 0;
    for (let at = 0; at < postings.length; at++) if (lengths[postings[at]! >> COUNT_BITS]! > 0) matches++;
    const rarity = Math.log(1 + (texts - matches + 0.5) / (matches + 0.5));
    const lengthWeight = (K1 * B * texts) / this.totalLength;
    for (let at = 0; at < postings.length; at++) {
      const posting = postings[at]!;
      const slot = posting >> COUNT_BITS;
      const count = posting & MAX_COUNT;
      const length = lengths[slot]!;
      if (length === 0) continue;
      const saturation = count + K1 * (1 - B) + lengthWeight * length;
      scores[slot]! += (weight * rarity * count * (K1 + 1)) / saturation;
    }
  }

  /** Returns postings for the slots that have all terms, with the count of the least frequent one. */
  private intersection(terms: readonly string[]): readonly number[] {
    const lists = terms.map((term) => this.terms.get(term) ?? []);
    lists.sort((left, right) => left.length - right.length);
    return lists.reduce((shared, postings) => {
      if (shared.length === 0) return shared;
      const bySlot = new Map(shared.map((posting) => [posting >> COUNT_BITS, posting]));
      const next: number[] = [];
      for (const posting of postings) {
        const other = bySlot.get(posting >> COUNT_BITS);
        if (other !== undefined) next.push(Math.min(posting, other));
      }
      return next;
    });
  }

  /** Merges the postings of the words that begin with a prefix, as if they were one term. */
  private completions(prefix: string): readonly number[] {
    const found: string[] = [];
    for (const word of this.words.keys()) if (word.startsWith(prefix)) found.push(word);
    found.sort((left, right) => left.length - right.length || (left < right ? -1 : 1));
    const terms = new Set([prefix, ...found.slice(0, COMPLETIONS)].map(termOf));
    if (terms.size === 1) return this.terms.get(termOf(prefix)) ?? [];
    const counts = new Uint8Array(this.lengths.length);
    for (const term of terms) {
      for (const posting of this.terms.get(term) ?? []) {
        const slot = posting >> COUNT_BITS;
        counts[slot] = Math.min(MAX_COUNT, counts[slot]! + (posting & MAX_COUNT));
      }
    }
    const merged: number[] = [];
    for (let slot = 0; slot < counts.length; slot++)
      if (counts[slot]! > 0) merged.push((slot << COUNT_BITS) | counts[slot]!);
    return merged;
  }
}

function bytesOf(word: string): number {
  return WORD_BYTES + 2 * word.length;
}
