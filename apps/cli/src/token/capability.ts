import type { Command } from 'commander';
import { isNamespacePattern, type Operation, OPERATIONS } from '#tokens';
import { UsageError } from '../terminal';

/** Claims of a capability token, as stored in the JWT. Times are in seconds since 1970. */
export interface Capability {
  readonly ns?: string | readonly string[];
  readonly ops?: readonly Operation[];
  readonly roles?: readonly string[];
  readonly sub?: string;
  readonly iat: number;
  readonly exp: number;
  readonly regions?: readonly string[];
  readonly max_bytes?: number;
  readonly max_qps?: number;
  readonly jti?: string;
  readonly iss?: string;
  readonly aud?: string;
}

/** Parses comma-separated namespaces; a trailing `*` matches a prefix. */
export function namespaces(text: string, option = '--ns'): string | readonly string[] {
  const list = commaList(text, option);
  const wrong = list.find((ns) => !isNamespacePattern(ns));
  if (wrong !== undefined) {
    throw new UsageError(
      `${option}: ${JSON.stringify(wrong)} is not a valid namespace. Example: agent://production`,
    );
  }
  return list.length === 1 ? (list[0] ?? '') : list;
}

/** Parses comma-separated operations, ignoring case. */
export function operations(text: string, option = '--ops'): readonly Operation[] {
  return commaList(text, option).map((name) => {
    const known = OPERATIONS.find((operation) => operation === name.toUpperCase());
    if (known === undefined) {
      throw new UsageError(
        `${option}: ${JSON.stringify(name)} is not an operation. Use ${OPERATIONS.join(', ')}.`,
      );
    }
    return known;
  });
}

export function commaList(text: string, option: string): readonly string[] {
  const list = [...new Set(text.split(',').map((part) => part.trim()))].filter((part) => part !== '');
  if (list.length === 0) throw new UsageError(`${option} requires at least one value`);
  return list;
}

/** Appends the value of a repeated list option. */
export function joined(list: string, before: string | undefined): string {
  return before === undefined ? list : `${before},${list}`;
}

/** Rejects repeated single-value options. Otherwise the last value would silently replace the earlier ones. */
export function rejectRepetitions(command: Command): Command {
  for (const option of command.options.filter(({ parseArg }) => parseArg === undefined)) {
    let isGiven = false;
    command.on(`option:${option.name()}`, () => {
      if (isGiven) throw new UsageError(`--${option.name()} is given more than once. Set it only once.`);
      isGiven = true;
    });
  }
  return command;
}
