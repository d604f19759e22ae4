import { Command, Option } from 'commander';
import type { Filter, Pages, Query, StoredObject } from '#client';
import { isNumber } from '#contracts';
import { oneLine } from '../printable';
import { type Terminal, UsageError } from '../terminal';
import { withConnectionOptions, type ConnectionOptions, forPeople, withClient } from './connection';
import { printJson, printObjects } from './printing';
import {
  collected,
  jsonOf,
  tagsOf,
  wholeNumber,
  whereOf,
  momentOf,
  type MomentOptions,
  withMomentOptions,
} from './values';
import { printVersions } from './version-diff';

export interface ListOptions extends ConnectionOptions, MomentOptions {
  readonly prefix?: string;
  readonly limit: string;
}
/** Options that select objects. */
export interface FilterOptions {
  readonly prefix?: string;
  readonly type?: string;
  readonly tag?: readonly string[];
  readonly where?: readonly string[];
}
interface QueryOptions extends ListOptions, FilterOptions {
  readonly fields?: string;
  readonly order?: Query['order'];
  readonly count?: true;
}
interface PrefixOptions extends ListOptions {
  readonly delimiter?: string;
}

const LIST_HELP = `
Examples:
  $ agentstate list agent://demo --prefix task-
  $ agentstate list agent://demo --at 2026-11-23T09:00:00Z
  $ agentstate list agent://demo --limit 100000 --output json
`;
const QUERY_HELP = `
An object must match all conditions. A --where condition consists of a JSON path from $, an operator (= != > >= < <=) and
a value; values that are not JSON are strings. Alternatively, pass the whole query as JSON.

Examples:
  $ agentstate query agent://demo --type task --tag priority=high --where '$.status=running' --where '$.progress>0.5'
  $ agentstate query agent://demo --order=-commit_seq --limit 10 --fields status,progress
  $ agentstate query agent://demo '{"where":{"$.status":{"in":["open","running"]}}}' --output json
  $ agentstate query agent://demo --tag priority=high --count
`;
const HISTORY_HELP = `
Prints the versions of an object, newest first, with their time, author and changes: + added, - removed, ~ replaced.
--output json prints whole versions. To restore one, put its body again.

Examples:
  $ agentstate history agent://demo task-1
  $ agentstate history agent://demo task-1 --limit 1 --output json
`;
const PREFIXES_HELP = `
Prints the distinct next segments of ids: the text between the prefix and the next delimiter.

Examples:
  $ agentstate prefixes agent://demo
  $ agentstate prefixes agent://demo --prefix threads/ --delimiter /
`;

export function listCommand(terminal: Terminal): Command {
  return withMomentOptions(listing('list', 'list the objects of a namespace by id'))
    .addHelpText('after', LIST_HELP)
    .action(async (ns: string, options: ListOptions) => {
      const { prefix } = options;
      const limit = wholeNumber(options.limit, '--limit');
      await withClient(options, terminal, (client) =>
        print(
          terminal,
          options,
          client.list(ns, { ...paged(limit), ...momentOf(options), ...(prefix !== undefined && { prefix }) }),
        ),
      );
    });
}

export function queryCommand(terminal: Terminal): Command {
  return filtering(withMomentOptions(listing('query', 'find objects by tags, type and values in the body')))
    .argument('[query]', 'the query as JSON, as in the HTTP API')
    .option('--fields <names>', 'top-level keys of the body to print, comma-separated')
    .addOption(
      new Option('--order <order>', 'sort by id or by version; - for descending').choices([
        'id',
        '-id',
        'commit_seq',
        '-commit_seq',
      ]),
    )
    .option('--count', 'print only the number of matching objects')
    .addHelpText('after', QUERY_HELP)
    .action(async (ns: string, whole: string | undefined, options: QueryOptions) => {
      const query = queryOf(whole, options);
      const limit = wholeNumber(options.limit, '--limit');
      await withClient(options, terminal, async (client) => {
        if (options.count) printJson(terminal, await client.count(ns, query, momentOf(options)));
        else
          await print(terminal, options, client.query(ns, query, { ...paged(limit), ...momentOf(options) }));
      });
    });
}

export function historyCommand(terminal: Terminal): Command {
  return limited('history', 'list the versions of an object')
    .argument('<id>', 'id of the object')
    .addHelpText('after', HISTORY_HELP)
    .action(async (ns: string, id: string, options: ListOptions) => {
      const limit = wholeNumber(options.limit, '--limit');
      await withClient(options, terminal, async (client) => {
        // The oldest printed version is compared with the one before it.
        if (forPeople(options, terminal))
          printVersions(terminal, await client.history(ns, id, paged(limit + 1)).all(), limit);
        else for await (const version of client.history(ns, id, paged(limit))) printJson(terminal, version);
      });
    });
}

export function prefixesCommand(terminal: Terminal): Command {
  return listing('prefixes', 'list the next segments of object ids')
    .option('--delimiter <text>', 'text between two segments of an id (default: /)')
    .addHelpText('after', PREFIXES_HELP)
    .action(async (ns: string, options: PrefixOptions) => {
      const { prefix, delimiter } = options;
      const search = {
        ...paged(wholeNumber(options.limit, '--limit')),
        ...(prefix !== undefined && { prefix }),
        ...(delimiter !== undefined && { delimiter }),
      };
      await withClient(options, terminal, async (client) => {
        for await (const segment of client.prefixes(ns, search))
          if (forPeople(options, terminal)) terminal.out(`${oneLine(segment)}\n`);
          else printJson(terminal, segment);
      });
    });
}

export function listing(name: string, description: string): Command {
  return limited(name, description).option('--prefix <text>', 'only ids with this prefix');
}

function limited(name: string, description: string): Command {
  return withConnectionOptions(
    new Command(name).description(description).argument('<namespace>', 'namespace, for example agent://demo'),
  ).option('--limit <n>', 'maximum number of results', '1000');
}

export function filtering(command: Command): Command {
  return command
    .option('--type <type>', 'only objects of this type')
    .option('--tag <name=value>', 'only objects with this tag; repeatable', collected)
    .option('--where <condition>', 'only objects whose body matches; repeatable', collected);
}

export const paged = (limit: number): { readonly limit: number; readonly pageSize: number } => ({
  limit,
  pageSize: 1_000,
});

function queryOf(whole: string | undefined, options: QueryOptions): Query {
  const { order, fields } = options;
  const given = whole === undefined ? {} : jsonOf(whole, 'the query');
  if (typeof given !== 'object' || given === null || Array.isArray(given) || isNumber(given)) {
    throw new UsageError('the query must be a JSON object. Example: \'{"type":"task"}\'');
  }
  return {
    ...given,
    ...filterOf(options),
    ...(order !== undefined && { order }),
    ...(fields !== undefined && { fields: fields.split(',') }),
  };
}

export function filterOf({ type, prefix, tag, where: conditions }: FilterOptions): Filter {
  const [tags, where] = [tagsOf(tag), whereOf(conditions)];
  return {
    ...(tags && { tags }),
    ...(where && { where }),
    ...(type !== undefined && { type }),
    ...(prefix !== undefined && { prefix }),
  };
}

/** A table needs all rows to compute its column widths; JSON lines are printed as they arrive. */
async function print(
  terminal: Terminal,
  options: ConnectionOptions,
  objects: Pages<StoredObject>,
): Promise<void> {
  if (forPeople(options, terminal)) printObjects(terminal, await objects.all());
  else for await (const object of objects) printJson(terminal, object);
}
