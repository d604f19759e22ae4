// Arabic and Hebrew attach articles, conjunctions, prepositions and pronouns to a word. Without a dictionary, a first
// letter can be a particle or belong to the word, so all readings count.

interface Affixes {
  readonly script: RegExp;
  readonly prefixes: readonly string[];
  readonly suffixes: readonly string[];
}

/** Most roots have three letters. Shorter remainders match too many words, except after the Arabic article. */
const STEM_LETTERS = 3;
const ARABIC_ARTICLE = /(?:ال|لل)$/;

const ARABIC: Affixes = {
  script: /^\p{sc=Arab}/u,
  prefixes: sequences(['و', 'ف'], ['ال', 'ب', 'ك', 'ل', 'بال', 'كال', 'لل']),
  suffixes: ['', 'ه', 'ها', 'هم', 'ي', 'ك', 'كم', 'نا', 'ان', 'ات', 'ون', 'ين'],
};

const HEBREW: Affixes = {
  script: /^\p{sc=Hebr}/u,
  prefixes: sequences(['ו'], ['ש', 'כש'], ['ה', 'ב', 'כ', 'ל', 'מ', 'מה']),
  suffixes: [''],
};

/** Returns each combination of at most one particle for each position. */
function sequences(...positions: readonly (readonly string[])[]): readonly string[] {
  return positions.reduce(
    (starts, particles) => starts.flatMap((start) => ['', ...particles].map((one) => start + one)),
    [''],
  );
}

/** Returns the shorter words that a folded word may consist of, besides particles. */
export function withoutAffixes(word: string): Iterable<string> {
  const affixes = [ARABIC, HEBREW].find(({ script }) => script.test(word));
  if (affixes === undefined) return [];
  const stems = new Set<string>();
  const suffixes = affixes.suffixes.filter((suffix) => word.endsWith(suffix));
  for (const prefix of affixes.prefixes) {
    if (!word.startsWith(prefix)) continue;
    for (const suffix of suffixes) {
      const stem = word.slice(prefix.length, word.length - suffix.length);
      const letters = suffix === '' && ARABIC_ARTICLE.test(prefix) ? STEM_LETTERS - 1 : STEM_LETTERS;
      if (stem.length >= letters && stem !== word) stems.add(stem);
    }
  }
  return stems;
}
