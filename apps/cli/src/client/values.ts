import { readFileSync } from 'node:fs';
import type { Command } from 'commander';
import { CommandFailure, UsageError } from '../terminal';

/** Parses a command-line argument as JSON; the error shows how to quote it. */
export function jsonOf(text: string, what: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    throw new UsageError(
      `${what} is not valid JSON. Quote it for the shell, for example '{"status":"done"}', or '"text"' for a string.`,
    );
  }
}

/** Reads a JSON value from the argument, a file, or standard input (`-` or no argument). */
export function bodyOf(argument: string | undefined, file: string | undefined): unknown {
  if (argument !== undefined && file !== undefined)
    throw new UsageError('the body is given twice. Use either the argument or --file.');
  if (argument !== undefined && argument !== '-') return jsonOf(argument, 'the body');
  if (file === undefined || file === '-') return jsonOf(textOf(0, 'standard input'), 'standard input');
  return jsonOf(textOf(file, file), file);
}

function textOf(file: string | number, name: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch (error) {
    throw new CommandFailure(
      `cannot read ${name}: ${(error as NodeJS.ErrnoException).code ?? String(error)}`,
    );
  }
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
  if (!/^\d{1,16}$/.test(text)) {
    throw new UsageError(`${option}: ${JSON.stringify(text)} is not a whole number. Example: ${option} 12`);
  }
  return Number(text);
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
  if (atSeq === undefined) return { at };
  if (at !== undefined) throw new UsageError(`${option} and ${option}-seq cannot be combined`);
  return { atSeq: wholeNumber(atSeq, `${option}-seq`) };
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
    return JSON.parse(text);
  } catch {
    return text;
  }
}
