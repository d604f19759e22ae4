import { stem } from 'porter2';
import { withoutAffixes } from './affixes';
import { forEachGram, SYLLABIC, SYLLABIC_OR_NOT } from './grams';

/** The bound also protects `Intl.Segmenter`, whose time is quadratic in the length of its input on Node 20. */
const RUN = /[\p{L}\p{N}\p{M}]{1,256}/gu;
const NON_ASCII = /[^ -~]/;

/** The start of a part in `fetchInvoice`, `utf8Decoder` and `HTTPServer`, but not in `URLs`. */
const HUMP = /(?<=[\p{Ll}\p{N}]\p{M}*)(?=\p{Lu})|(?<=\p{Lu})(?=\p{Lu}\p{Ll}{2})/u;
const INNER_CAPITAL = /.[A-Z]/;
/** Longer runs in mixed case are keys or encoded data. */
const NAME_CHARACTERS = 64;

/** Accents; the vowel marks of Hebrew, Arabic and Syriac; the stretch of Arabic; variation selectors. */
const OPTIONAL_MARKS =
  /[\u0300-\u036f\u0591-\u05c7\u0610-\u061a\u064b-\u065f\u0670\u06d6-\u06ed\u0730-\u074a\ufe00-\ufe0f]|\u0640/g;
/** Letters that Unicode doesn't decompose, and the letters that people type for them. */
const PLAIN_LETTERS = new Map(
  'ł:l đ:d ð:d ø:o ħ:h ŧ:t ƀ:b ǥ:g ɨ:i ʉ:u ƶ:z ŋ:n æ:ae œ:oe þ:th ß:ss ٱ:ا ى:ي ی:ي ک:ك ة:ه'
    .split(' ')
    .map((pair) => pair.split(':') as [string, string]),
);
const SPECIAL_LETTERS = new RegExp(`[${[...PLAIN_LETTERS.keys()].join('')}]`, 'g');

/**
 * Receives a word without case and accents, and its position in the text. Words don't overlap, except for variants:
 * further forms that find the words visited just before them.
 */
export type Visitor = (word: string, start: number, end: number, isVariant: boolean) => void;

/** Visits the words of a text. `visitSyllables` receives the runs of scripts in which spaces don't delimit words. */
export function forEachWord(text: string, visit: Visitor, visitSyllables = forEachGram): void {
  for (const { 0: run, index: start } of text.matchAll(RUN)) {
    if (!NON_ASCII.test(run)) {
      const word = run.toLowerCase();
      visit(word, start, start + run.length, false);
      if (word !== run && INNER_CAPITAL.test(run)) visitParts(run, start, visit);
    } else if (!SYLLABIC.test(run)) visitWord(run, start, visit);
    else
      for (const { 0: part, 1: syllables, index } of run.matchAll(SYLLABIC_OR_NOT))
        (syllables === undefined ? visitWord : visitSyllables)(part, start + index, visit);
  }
}

function visitWord(run: string, start: number, visit: Visitor): void {
  const word = fold(run);
  if (word === '') return;
  visit(word, start, start + run.length, false);
  for (const variant of withoutAffixes(word)) visit(variant, start, start + run.length, true);
  visitParts(run, start, visit);
}

function visitParts(name: string, start: number, visit: Visitor): void {
  if (name.length > NAME_CHARACTERS || !HUMP.test(name)) return;
  for (const part of name.split(HUMP))
    visit(NON_ASCII.test(part) ? fold(part) : part.toLowerCase(), start, start + name.length, true);
}

/** The step through upper case also equates ß with ss. */
function fold(word: string): string {
  const plain = word.normalize('NFKD').replace(OPTIONAL_MARKS, '').toUpperCase().toLowerCase();
  return plain.replace(SPECIAL_LETTERS, (letter) => PLAIN_LETTERS.get(letter)!).normalize('NFC');
}

/** Returns the term under which a word is indexed: its English stem, so that "allergies" finds "allergy". */
export function termOf(word: string): string {
  return NON_ASCII.test(word) ? word : stem(word);
}
