import type { Command } from 'commander';
import { InputError, JsonLimitError, readJson, readTime } from '#contracts';
import { inputName, readInput } from '../input';
import { UsageError } from '../terminal';

const QUOTING = ` Quote it for the shell, for example '{"status":"done"}', or '"text"' for a string.`;

/** Parses JSON, and keeps its numbers as written. By default, the error shows how to quote an argument. */
export function jsonOf(text: string, what: string, advice = QUOTING): unknown {
  try {
    return readJson(text, { exact: true });
  } catch (error) {
    if (error instanceof JsonLimitError) throw new UsageError(`${what}: ${error.message}`);
    if (error instanceof InputError)
      throw new UsageError(`${what} is not valid JSON: ${error.message}${advice}`);
    throw error;
  }
}

/** Reads a JSON value from the argument, a file, or standard input (`-` or no argument). */
export async function bodyOf(argument: string | undefined, file: string | undefined): Promise<unknown> {
  if (argument !== undefined && file !== undefined)
    throw new UsageError('the body is given twice. Use either the argument or --file.');
  if (argument !== undefined && argument !== '-') return jsonOf(argument, 'the body');
  return jsonOf(await readInput(file ?? '-'), inputName(file ?? '-'), '');
}

/** Parses repeated `name=value` options. */
export function tagsOf(given: readonly string[] | undefined): Record<string, string> | undefined {
  if (given === undefined) return undefined;
  return Object.fromEntries(
    given.map((text) => {
      const at = text.indexOf('=');
      if (at < 1)
        throw new UsageError(`--tag: ${JSON.stringify(text)} is not a tag. Example: --tag priority=high`);
      return [text.slice(0, at), text.slice(at + 1)];
    }),
  );
}

export function wholeNumber(text: string, option: string): number {
  if (!/^\s*\d+\s*$/.test(text) || !Number.isSafeInteger(Number(text))) {
    throw new UsageError(`${option}: ${JSON.stringify(text)} is not a whole number. Example: ${option} 12`);
  }
  return Number(text);
}

export function seconds(text: string, option: string): number {
  if (!/^\d+(\.\d+)?$/.test(text))
    throw new UsageError(
      `${option}: ${JSON.stringify(text)} is not a number of seconds. Example: ${option} 90`,
    );
  return Number(text);
}

/** A negative delay counts as 0. */
export function delaySeconds(text: string, option: string): number {
  return /^-\d+(\.\d+)?$/.test(text) ? 0 : seconds(text, option);
}

export interface MomentOptions {
  readonly atSeq?: string;
  readonly at?: string;
}

export function withMomentOptions(command: Command): Command {
  return command
    .option('--at-seq <n>', 'state at this commit position')
    .option('--at <time>', 'state at this time (RFC 3339)');
}

/** `option` is the name of the time on the command line. */
export function momentOf({ at, atSeq }: MomentOptions, option = '--at'): { at?: string; atSeq?: number } {
  if (atSeq === undefined) return { at: at === undefined ? undefined : timeOf(at, option) };
  if (at !== undefined) throw new UsageError(`${option} and ${option}-seq cannot be combined`);
  return { atSeq: wholeNumber(atSeq, `${option}-seq`) };
}

function timeOf(text: string, option: string): string {
  const { timeMs, reason } = readTime(text);
  if (reason !== undefined) throw new UsageError(`${option}: ${JSON.stringify(text)} ${reason}`);
  return new Date(timeMs).toISOString();
}

export const collected = (value: string, before: readonly string[] | undefined): readonly string[] => [
  ...(before ?? []),
  value,
];

const OPERATORS: Readonly<Record<string, string>> = {
  '=': 'eq',
  '!=': 'ne',
  '>': 'gt',
  '>=': 'gte',
  '<': 'lt',
  '<=': 'lte',
};

/** Parses conditions such as `$.status=running` or `$.progress>=0.5`; a value that is not JSON is a string. */
export function whereOf(
  given: readonly string[] | undefined,
): Record<string, Record<string, unknown>> | undefined {
  if (given === undefined) return undefined;
  const where: Record<string, Record<string, unknown>> = {};
  for (const text of given) {
    const [, path, operator, value = ''] = /^(\$[^=!<>]*?)\s*(!=|>=|<=|=|>|<)\s*(.*)$/.exec(text) ?? [];
    const name = OPERATORS[operator ?? ''];
    if (path === undefined || name === undefined) {
      throw new UsageError(
        `--where: ${JSON.stringify(text)} is not a condition. Example: --where '$.progress>=0.5'`,
      );
    }
    where[path] = { ...where[path], [name]: valueOf(value) };
  }
  return where;
}

function valueOf(text: string): unknown {
  try {
    return readJson(text, { exact: true });
  } catch (error) {
    if (error instanceof JsonLimitError) throw new UsageError(`--where: ${error.message}`);
    return text;
  }
}
