import type { TextQuery } from './text-query';
import { forEachWord, termOf } from './words';

const FRAGMENTS = 3;
const HIGHLIGHTED_CHARACTERS = 100_000;
/** Characters that a fragment shows before its first match; it shows twice as many after it. */
const CONTEXT_CHARACTERS = 60;

interface Word {
  readonly start: number;
  readonly end: number;
  isMatch: boolean;
}

/** Returns fragments of the texts as HTML, in which `<mark>` encloses the words that match. */
export function highlight(texts: readonly string[], query: TextQuery): string[] {
  const fragments: string[] = [];
  for (const text of texts) {
    const words = wordsOf(text.slice(0, HIGHLIGHTED_CHARACTERS), query);
    let shownTo = 0;
    for (const match of words) {
      if (!match.isMatch || match.start < shownTo) continue;
      const from = Math.max(shownTo, match.start - CONTEXT_CHARACTERS);
      const to = match.end + 2 * CONTEXT_CHARACTERS;
      const shown = words.filter(({ start, end }) => start >= from && end <= to);
      shownTo = from === 0 ? 0 : shown[0]!.start;
      let html = shownTo === 0 ? '' : '…';
      for (const { start, end, isMatch } of shown) {
        const word = text.slice(start, end);
        html += escapeHtml(text.slice(shownTo, start)) + (isMatch ? `<mark>${word}</mark>` : word);
        shownTo = end;
      }
      html = html.replaceAll('</mark><mark>', '');
      fragments.push(html + (to < text.length ? '…' : escapeHtml(text.slice(shownTo))));
      if (fragments.length === FRAGMENTS) return fragments;
    }
  }
  return fragments;
}

function wordsOf(text: string, { terms, compounds, prefix }: TextQuery): readonly Word[] {
  const grams = new Set(compounds.flat());
  const words: Word[] = [];
  forEachWord(text, (word, start, end, isVariant) => {
    if (!isVariant) words.push({ start, end, isMatch: false });
    if (terms.has(termOf(word)) || grams.has(word) || (prefix !== undefined && word.startsWith(prefix)))
      for (let at = words.length - 1; at >= 0 && words[at]!.end > start; at--) words[at]!.isMatch = true;
  });
  return words;
}

function escapeHtml(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');
}
