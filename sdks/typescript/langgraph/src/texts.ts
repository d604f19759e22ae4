// Selects the texts of an item that get a vector.
import { stringifyJson } from '@agentstate/client';
import { wellFormed } from './json.js';

/** Returns the distinct texts at LangGraph's field paths. */
export function textsToEmbed(value: object, paths: readonly string[]): string[] {
  return [...new Set(paths.flatMap((path) => select(value, path)).flatMap(textOf))];
}

/** Joins neighbours if there are more texts than vectors. */
export function joinTexts(texts: readonly string[], vectors: number): string[] {
  const step = Math.ceil(texts.length / vectors);
  const joined: string[] = [];
  for (let start = 0; start < texts.length; start += step)
    joined.push(texts.slice(start, start + step).join('\n'));
  return joined;
}

/** LangGraph's exported `getTextAtPath` lacks most of the documented syntax: `$`, `a[*].b`, `a[-1]`, `{a,b}`. */
function select(root: unknown, path: string): unknown[] {
  const steps: string[] = path.match(/\{.*?\}|[^.[\]{]+/g) ?? [];
  return steps.reduce((values, step) => values.flatMap((value) => children(value, step)), [root]);
}

function children(value: unknown, step: string): unknown[] {
  if (typeof value !== 'object' || value === null) return [];
  if (step === '$') return [value];
  if (step === '*') return Object.values(value);
  if (step.startsWith('{'))
    return step
      .slice(1, -1)
      .split(',')
      .flatMap((path) => select(value, path.trim()));
  if (Array.isArray(value) && /^-?\d+$/.test(step)) return [value.at(Number(step))];
  return Object.hasOwn(value, step) ? [Reflect.get(value, step)] : [];
}

function textOf(value: unknown): string[] {
  if (value === undefined || value === null) return [];
  return [typeof value === 'string' ? wellFormed(value) : stringifyJson(value, 2)];
}
