// Reads stored values of any shape without throwing.
import { parseJson } from '#client';
import { member } from '../values/json';
import type { Usage } from './transcript';

export const at = (value: unknown, ...path: readonly (string | number)[]): unknown =>
  path.reduce((inner, key) => member(inner, String(key)), value);

export function textAt(value: unknown, ...path: readonly (string | number)[]): string | undefined {
  const found = at(value, ...path);
  return typeof found === 'string' ? found : undefined;
}

export function numberAt(value: unknown, ...path: readonly (string | number)[]): number | undefined {
  const found = at(value, ...path);
  return Number.isFinite(found) ? (found as number) : undefined;
}

export function listAt(value: unknown, ...path: readonly (string | number)[]): readonly unknown[] {
  const found = at(value, ...path);
  return Array.isArray(found) ? found : [];
}

/** Returns `undefined` if the text is not JSON. Python's bare NaN and Infinity become strings. */
export function parsed(text: string | undefined): unknown {
  if (text === undefined) return undefined;
  try {
    return parseJson((/NaN|Infinity/.test(text) ? withQuotedWords(text) : text).trim(), true);
  } catch {
    return undefined;
  }
}

function withQuotedWords(text: string): string {
  let isInString = false;
  return text.replace(/\\.|"|NaN|-?Infinity/g, (token) => {
    if (token === '"') isInString = !isInString;
    return isInString || token === '"' ? token : `"${token}"`;
  });
}

/** Returns `undefined` if no token was counted. */
export function usageOf(counts: unknown, inputKey: string, outputKey: string): Usage | undefined {
  const [input = 0, output = 0] = [numberAt(counts, inputKey), numberAt(counts, outputKey)];
  return input + output > 0 ? { input, output } : undefined;
}
