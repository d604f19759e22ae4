import { type Filter, parseJson } from '#client';

const OPERATORS: Readonly<Record<string, string>> = {
  ':': 'eq',
  '=': 'eq',
  '!=': 'ne',
  '>': 'gt',
  '>=': 'gte',
  '<': 'lt',
  '<=': 'lte',
};
/** A condition such as `progress >= 0.5`, or a word. Double quotes protect spaces. */
const TERM = /([^\s"=!<>:]+)(?::|\s*(!=|[<>]=?|=)\s*)("(?:\\.|[^"\\])*"|\S+)|"[^"]*"|\S+/g;

/**
 * Parses the text of the filter box: the JSON of a query, or terms as in docs/how-to/use-the-console.md. `words` are the
 * terms without an operator.
 */
export function parseFilter(text: string): { readonly filter: Filter; readonly words: string } {
  if (text.startsWith('{')) return { filter: parseJson(text, true) as Filter, words: '' };
  let filter: Filter = {};
  const words: string[] = [];
  for (const [term, name, sign = ':', operand = ''] of text.matchAll(TERM)) {
    if (name === undefined) words.push(term);
    else filter = { ...filter, ...conditionOf(filter, name, OPERATORS[sign]!, operand) };
  }
  return { filter, words: words.join(' ') };
}

function conditionOf({ tags, where }: Filter, name: string, operator: string, operand: string): Filter {
  const value = valueOf(operand);
  if (!/^(id$|type$|tags?\.)/.test(name)) {
    const path = name.startsWith('$') ? name : `$.${name.replace(/^body\./, '')}`;
    return { where: { ...where, [path]: { ...(where?.[path] as object), [operator]: value } } };
  }
  if (operator !== 'eq') throw new Error(`${name} supports only equality. Write ${name}:${operand}.`);
  const text = typeof value === 'string' ? value : operand;
  if (name === 'id') return { prefix: text };
  return name === 'type' ? { type: text } : { tags: { ...tags, [name.replace(/^tags?\./, '')]: text } };
}

function valueOf(operand: string): unknown {
  try {
    return parseJson(operand, true);
  } catch {
    return operand;
  }
}
