import { isUtf8 } from 'node:buffer';
import { existsSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import type { Command } from 'commander';
import { UsageError } from './terminal';

const PATH_OPTION = /[<[](?:path|file|folder|location)[>\]]/;
const COMMAND_LINE = '/proc/self/cmdline';

/** Prepares the arguments of any command, before its action runs. */
export function prepareArguments(_root: Command, command: Command): void {
  refuseOtherEncodings();
  for (const option of command.options) {
    const name = option.attributeName();
    const value: unknown = command.getOptionValue(name);
    // Shells don't expand `--file=~/a`. A folder that is really named `~` keeps its meaning.
    if (
      PATH_OPTION.test(option.flags) &&
      typeof value === 'string' &&
      /^~(?:[/\\]|$)/.test(value) &&
      !existsSync(value)
    )
      command.setOptionValue(name, homedir() + value.slice(1));
  }
}

/** Node replaces bytes that are not UTF-8. Linux shows whether the replacement character was typed. */
function refuseOtherEncodings(): void {
  const at = process.argv.findIndex((argument) => argument.includes('\ufffd'));
  if (at === -1 || !existsSync(COMMAND_LINE) || isUtf8(readFileSync(COMMAND_LINE))) return;
  throw new UsageError(
    `argument ${at - 1} is not valid UTF-8; it may be in Windows-1252. Convert it, or set the terminal to UTF-8.`,
  );
}
