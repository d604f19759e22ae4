import { gramsOfWords } from './grams';
import { forEachWord, termOf } from './words';

/** English words without a topic. They are indexed, but a query uses them only if it has no other word. */
const STOP_WORDS = new Set(
  `a about above after again against all also am an and any are as at be because been before being below between both
  but by can could did do does doing down during each few for from further had has have having he her here hers him his
  how i if in into is it its itself just me more most must my no nor not of off on once only or other our out over own s
  same she should so some such t than that the their them then there these they this those through to too under until
  up very was we were what when where which while who whom why will with would you your`.split(/\s+/),
);

/** A Japanese word of one such letter is a particle, and counts as a stop word. */
const PARTICLE = /^\p{sc=Hira}$/u;

export interface TextQuery {
  readonly terms: ReadonlySet<string>;
  /** Words that consist of several terms, all of which a text must contain. */
  readonly compounds: readonly (readonly string[])[];
  /** The last word, if it may be incomplete. */
  readonly prefix: string | undefined;
}

export function parseQuery(text: string): TextQuery {
  const all: string[] = [];
  const compounds = new Map<string, readonly string[]>();
  let last = '';
  forEachWord(
    text,
    (word, _start, end, isVariant) => {
      all.push(word);
      if (end === text.length && !isVariant) last = word;
    },
    (run) => {
      for (const grams of gramsOfWords(run))
        if (grams.length > 1) compounds.set(grams.join(), grams);
        else all.push(...grams);
    },
  );
  const topical = all.filter((word) => !STOP_WORDS.has(word) && !PARTICLE.test(word));
  const words = topical.length + compounds.size > 0 ? topical : all;
  return {
    terms: new Set(words.map(termOf)),
    compounds: [...compounds.values()],
    prefix: last.length > 1 && words.includes(last) ? last : undefined,
  };
}
