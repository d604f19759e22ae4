import { Command } from 'commander';
import { type BookmarkEvent, type ChangeEvent, stringifyJson, type WatchOptions } from '#client';
import { oneLine } from '../printable';
import { type Terminal, UsageError } from '../terminal';
import { withConnectionOptions, type ConnectionOptions, forPeople, withClient } from './connection';
import { type FilterOptions, filtering, filterOf } from './list-commands';
import { shortened } from '../cluster/table';
import { printJson } from './printing';
import { wholeNumber } from './values';

interface Options extends ConnectionOptions, FilterOptions {
  readonly fromCommit?: string;
  readonly after?: string;
  readonly initial?: true;
  readonly bookmarks?: true;
  readonly limit?: string;
}

const HELP = `
Runs until Ctrl-C. After a connection loss it reconnects and resumes without missing changes. Prints one readable line per
change on a terminal, otherwise one JSON object per line. LEAVE means that an object no longer matches the conditions.

Examples:
  $ agentstate watch agent://demo
  $ agentstate watch agent://demo --initial --prefix task- --tag priority=high
  $ agentstate watch agent://demo --initial --where '$.status=open'
  $ agentstate watch agent://demo --from-commit 1 | jq .object.body
  $ agentstate watch agent://demo --after 12 --limit 1
`;
const COLOURS = { PUT: 32, LEAVE: 33, DELETE: 31, BOOKMARK: 90 } as const;

export function watchCommand(terminal: Terminal): Command {
  return filtering(withConnectionOptions(new Command('watch').description('print changes as they happen')))
    .argument('<namespace>', 'namespace, for example agent://demo')
    .option('--prefix <text>', 'only ids with this prefix')
    .option(
      '--from-commit <n>',
      'start with the change at this commit position; 1 is the start of the history',
    )
    .option('--after <n>', 'start after this commit position')
    .option('--initial', 'start with the current state')
    .option('--bookmarks', 'also print the current position of the stream')
    .option('--limit <n>', 'exit after this many lines')
    .addHelpText('after', HELP)
    .action(async (ns: string, options: Options) => {
      const watch = watchOf(options);
      const limit = options.limit === undefined ? Infinity : wholeNumber(options.limit, '--limit');
      const print = forPeople(options, terminal) ? printLine : printEvent;
      await withClient(options, terminal, async (client) => {
        let printed = 0;
        if (limit === 0) return;
        for await (const event of client.watch(ns, watch)) {
          // `watchOf` requests only change and bookmark events.
          print(terminal, event);
          if (++printed >= limit) return;
        }
      });
    });
}

function watchOf(options: Options): WatchOptions {
  const { fromCommit, after, initial, bookmarks } = options;
  if ([fromCommit, after, initial].filter((one) => one !== undefined).length > 1) {
    throw new UsageError('--from-commit, --after and --initial cannot be combined');
  }
  return {
    ...filterOf(options),
    ...(fromCommit !== undefined && { fromCommit: wholeNumber(fromCommit, '--from-commit') }),
    ...(after !== undefined && { after: wholeNumber(after, '--after') }),
    ...(initial && { initial }),
    ...(bookmarks && { bookmarks }),
  };
}

/** Prints the event in the server's format, in which only the object contains the body. */
function printEvent(terminal: Terminal, event: ChangeEvent | BookmarkEvent): void {
  printJson(terminal, { ...event, body: undefined });
}

function printLine(terminal: Terminal, event: ChangeEvent | BookmarkEvent): void {
  const time = 'ts' in event ? event.ts.slice(11, 23) : ' '.repeat(12);
  const rest =
    event.type === 'PUT' ? shortened(stringifyJson(event.body)) : event.type === 'DELETE' ? event.reason : '';
  const line = `${String(event.commit_seq).padStart(8)}  ${event.id ?? ''}  ${rest}`;
  terminal.out(`${time}  `);
  terminal.out(event.type.padEnd(8), COLOURS[event.type]);
  terminal.out(` ${oneLine(line).trimEnd()}\n`);
}
