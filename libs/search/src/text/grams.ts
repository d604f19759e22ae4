// Scripts without spaces, and Korean, which attaches particles. A dictionary would hide "tea" in "oolong tea", so the
// index has each character and each pair of neighbours. Only a query is split into words.

const LETTERS = String.raw`\p{sc=Han}\p{sc=Hira}\p{sc=Kana}\p{sc=Hang}\p{sc=Thai}\p{sc=Lao}\p{sc=Khmr}\p{sc=Mymr}ーｰ〆`;
export const SYLLABIC = new RegExp(`[${LETTERS}]`, 'u');
/** Splits a run where its script changes, as in `iPhoneを`. The group matches the scripts of this file. */
export const SYLLABIC_OR_NOT = new RegExp(`((?:[${LETTERS}][\\p{M}ﾞﾟ]*)+)|[^${LETTERS}]+`, 'gu');

/** A letter with its marks, or a Korean syllable that is stored as separate letters. */
const CHARACTER = /.(?:[\p{M}ﾞﾟ]|[\u1160-\u11ff])*/gu;
const VARIATION_SELECTORS = /\p{Variation_Selector}/gu;
/** In these scripts, two characters have a meaning of their own. */
const MEANINGFUL_PAIR = /^[\p{sc=Han}\p{sc=Hang}]{2}$/u;
const HANGUL = /^\p{sc=Hang}+$/u;
/** Particles that often end a word of two syllables, as 과 in 사과, are only removed from longer words. */
const KOREAN_PARTICLES =
  /^(?:(.)(?:(?:에서|에게|으로|에)[는도]?|[은는이가을를의])|(.{2,}?)들?(?:에서|에게|한테|께서|으로|부터|까지|처럼|보다|이랑|하고|[에로와과랑])?[은는이가을를의도만]?)$/u;

const SEGMENTER = new Intl.Segmenter('und', { granularity: 'word' });

/** Visits each character of a run, and as its variant the pair that it ends. */
export function forEachGram(
  run: string,
  start: number,
  visit: (gram: string, start: number, end: number, isPair: boolean) => void,
): void {
  const isFolded = fold(run) === run;
  let previous = '';
  let previousStart = start;
  for (const { 0: written, index } of run.matchAll(CHARACTER)) {
    const character = isFolded ? written : fold(written);
    const end = start + index + written.length;
    visit(character, start + index, end, false);
    if (previous !== '') visit(previous + character, previousStart, end, true);
    previous = character;
    previousStart = start + index;
  }
}

/** Returns the words of a run in a query, each as the grams that a text must all contain. */
export function gramsOfWords(run: string): readonly (readonly string[])[] {
  const composed = run.normalize('NFC');
  if (HANGUL.test(composed)) {
    const [, short, long] = KOREAN_PARTICLES.exec(composed) ?? [];
    return [gramsOf(composed), ...gramsOf(long ?? short ?? composed).map((gram) => [gram])];
  }
  const words = Array.from(SEGMENTER.segment(composed), ({ segment }) => gramsOf(segment));
  // The dictionary lacks many names, and has compounds whose parts should match.
  const pairs = gramsOf(composed).filter((gram) => MEANINGFUL_PAIR.test(gram));
  return [...words, ...pairs.map((pair) => [pair])];
}

/** Returns the pairs of a word, or its only character. */
function gramsOf(word: string): readonly string[] {
  const characters: string[] = [];
  const pairs: string[] = [];
  forEachGram(word, 0, (gram, _start, _end, isPair) => (isPair ? pairs : characters).push(gram));
  return pairs.length > 0 ? pairs : characters;
}

function fold(text: string): string {
  return text.normalize('NFKC').replace(VARIATION_SELECTORS, '');
}
