/** The first error in a JSON text. */
interface SyntaxProblem {
  readonly offset: number;
  readonly cause: string;
}

const SPACE = /[ \t\r\n]*/y;
const SCALAR = /true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?(?![\d.eE])/y;
const ESCAPE = /\\(?:["\\/bfnrt]|u[\da-fA-F]{4})/y;

/** Common mistakes, by the text at the position of the error. */
const MISTAKES: readonly (readonly [RegExp, string])[] = [
  [/^-?NaN/i, 'NaN is not a JSON number. Use null or a string.'],
  [/^[+-]?Inf(?:inity)?\b/i, 'Infinity is not a JSON number. Use null or a string.'],
  [/^(?:True|False|None|undefined)\b/, 'JSON has only the words true, false and null.'],
  [/^(?:\/[/*]|#)/, 'JSON has no comments. Remove this one.'],
  [/^```/, 'this is the code fence of Markdown. Remove it.'],
  [/^['‘’“”„«»]/, 'JSON strings need straight double quotes (").'],
  [/^[\s\u200b]/, 'this is an invisible character, such as a no-break space. Remove it.'],
];

/** Locates the error in text that `JSON.parse` rejected. Its own messages often lack the position, and quote the text. */
export function findSyntaxError(text: string): SyntaxProblem {
  const closers: string[] = [];
  let at = 0;
  const take = (pattern: RegExp): boolean => {
    pattern.lastIndex = at;
    if (!pattern.test(text)) return false;
    at = pattern.lastIndex;
    return true;
  };
  const next = (): string | undefined => (text.charCodeAt(at) <= 0x20 && take(SPACE), text[at]);
  const problem = (cause: string): SyntaxProblem => {
    if (at >= text.length) return { offset: text.length, cause: 'the JSON is incomplete.' };
    const rest = text.slice(at, at + 12);
    return { offset: at, cause: MISTAKES.find(([pattern]) => pattern.test(rest))?.[1] ?? cause };
  };
  const takeString = (): SyntaxProblem | undefined => {
    for (at++; text[at] !== '"';) {
      if (at >= text.length) return problem('');
      if (text.charCodeAt(at) < 0x20)
        return { offset: at, cause: 'a string has a line break or control character. Close it, or use \\n.' };
      if (text[at] !== '\\') at++;
      else if (!take(ESCAPE)) return problem('this is not an escape. Write a backslash as \\\\.');
    }
    at++;
    return undefined;
  };
  const takeName = (): SyntaxProblem | undefined => {
    const found = next() === '"' ? takeString() : problem('expected a name in double quotes.');
    if (found || next() !== ':') return found ?? problem('expected a colon.');
    at++;
    return undefined;
  };

  if (next() === undefined) return { offset: 0, cause: 'the text is empty; expected a JSON value.' };
  for (;;) {
    const found = closers.at(-1) === '}' ? takeName() : undefined;
    if (found) return found;
    const first = next();
    if (first === '{' || first === '[') {
      closers.push(first === '{' ? '}' : ']');
      at++;
      if (next() !== closers.at(-1)) continue;
    } else if (first === '"') {
      const inString = takeString();
      if (inString) return inString;
    } else if (!take(SCALAR)) {
      const isNumeric = /[\d.+-]/.test(first ?? '');
      return problem(
        isNumeric ? 'this is not a JSON number.' : 'expected a value; text needs double quotes.',
      );
    }
    for (; closers.length > 0 && next() === closers.at(-1); at++) closers.pop();
    if (closers.length === 0)
      return (next(), problem('more text follows the JSON value; expected only one.'));
    if (next() !== ',') return problem(`expected a comma or ${closers.at(-1)}.`);
    const comma = at++;
    if (next() === closers.at(-1))
      return { offset: comma, cause: 'JSON allows no comma after the last item.' };
  }
}
