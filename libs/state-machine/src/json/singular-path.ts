/** Steps from a value to a nested one: member names and array indexes. Negative indexes count from the end. */
export type SingularPath = readonly (string | number)[];

export type ParsedPath =
  | { readonly kind: 'path'; readonly path: SingularPath }
  /** `at` is the index of the invalid character, from 0. */
  | { readonly kind: 'malformed'; readonly at: number; readonly reason: string };

const NAME =
  /[A-Za-z_\u0080-\ud7ff\ue000-\uffff\u{10000}-\u{10ffff}][\w\u0080-\ud7ff\ue000-\uffff\u{10000}-\u{10ffff}]*/uy;
const INDEX = /(?:0|-?[1-9]\d{0,14})/y;
const BLANK = /[ \t\n\r]*/y;

/**
 * Parses a JSONPath that selects at most one value: a singular query of RFC 9535 (section 2.3.5.1), for example
 * `$.owner['id'][0]`. Rejects wildcards, slices, filters and descendant segments, which can select several.
 */
export function parseSingularPath(text: string): ParsedPath {
  const fail = (at: number, reason: string): ParsedPath => ({ kind: 'malformed', at, reason });
  const match = (pattern: RegExp, at: number): string | undefined => {
    pattern.lastIndex = at;
    return pattern.exec(text)?.[0];
  };
  if (!text.startsWith('$')) return fail(0, 'a path must begin with $');
  const path: (string | number)[] = [];
  let at = 1;
  while (at < text.length) {
    if (text[at] === '.') {
      if (text[at + 1] === '.') return fail(at, 'descendant segments (..) are not supported');
      const name = match(NAME, at + 1);
      if (name === undefined) return fail(at + 1, 'expected a member name');
      path.push(name);
      at += 1 + name.length;
      continue;
    }
    if (text[at] !== '[') return fail(at, 'expected . or [');
    const start = at + 1 + (match(BLANK, at + 1)?.length ?? 0);
    const quote = text[start];
    let end: number;
    if (quote === "'" || quote === '"') {
      const quoted = readQuoted(text, start, quote);
      if (typeof quoted === 'number') return fail(quoted, 'malformed quoted name');
      path.push(quoted.name);
      end = quoted.end;
    } else {
      const index = match(INDEX, start);
      if (index === undefined) return fail(start, 'expected a quoted name or an index');
      path.push(Number(index));
      end = start + index.length;
    }
    end += match(BLANK, end)?.length ?? 0;
    if (text[end] !== ']') return fail(end, 'expected ]');
    at = end + 1;
  }
  return { kind: 'path', path };
}

const ESCAPES: Readonly<Record<string, string>> = {
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  '/': '/',
  '\\': '\\',
};

/** Returns the name and the position after its closing quote, or the position of the error. */
function readQuoted(text: string, start: number, quote: string): { name: string; end: number } | number {
  let name = '';
  for (let at = start + 1; at < text.length; at++) {
    const character = text[at] as string;
    if (character === quote) return { name, end: at + 1 };
    if (character < ' ') return at;
    if (character !== '\\') {
      name += character;
      continue;
    }
    const escaped = text[++at] ?? '';
    if (escaped === 'u') {
      const hex = text.slice(at + 1, at + 5);
      if (!/^[0-9a-fA-F]{4}$/.test(hex)) return at;
      name += String.fromCharCode(parseInt(hex, 16));
      at += 4;
    } else if (escaped === quote || Object.hasOwn(ESCAPES, escaped)) {
      name += ESCAPES[escaped] ?? quote;
    } else {
      return at;
    }
  }
  return text.length;
}
