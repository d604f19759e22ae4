import { Command } from 'commander';
import {
  stringifyJson,
  type Trigger,
  type TriggerDefinition,
  type TriggerFilter,
  type Triggers,
} from '#client';
import { isNumber } from '#contracts';
import { shortened } from '../cluster/table';
import { oneLine } from '../printable';
import { type Terminal, UsageError } from '../terminal';
import { type ConnectionOptions, forPeople, withConnectionOptions } from './connection';
import { filtering, filterOf, type FilterOptions } from './list-commands';
import { printJson, printObject, printTable, withWireNames } from './printing';
import { withRuns } from './run-commands';
import { jsonOf, seconds, wholeNumber } from './values';

const PUT_HELP = `  $ agentstate triggers put support sync --every-seconds 300 --input '{"source":"crm"}'
  $ agentstate triggers put support triage --prefix tickets/ --where '$.status=open' --agent triage

A trigger has one of --cron, --every-seconds and a filter. The filter consists of --prefix, --type, --tag and --where, or of
--changes; --changes '{}' matches all objects. The command replaces the whole definition, and repeating it changes nothing.
`;

interface PutOptions extends ConnectionOptions, FilterOptions, Omit<TriggerDefinition, 'changes'> {
  readonly changes?: string;
  readonly input?: string;
  readonly metadata?: string;
}

export function triggersCommand(terminal: Terminal): Command {
  return new Command('triggers')
    .description('send runs on a schedule, or when objects change')
    .addCommand(listCommand(terminal))
    .addCommand(getCommand(terminal))
    .addCommand(putCommand(terminal))
    .addCommand(pauseCommand(terminal, 'pause', 'stop the firings of a trigger until it is resumed'))
    .addCommand(pauseCommand(terminal, 'resume', 'let a paused trigger fire again, from the present'))
    .addCommand(deleteCommand(terminal));
}

const subcommand = (name: string, description: string, example: string): Command =>
  withConnectionOptions(new Command(name).description(description))
    .argument('<namespace>', 'namespace, for example support')
    .addHelpText('after', `\nExamples:\n  $ agentstate triggers ${name} support ${example}`);

const onTrigger = (name: string, description: string, example = 'briefing'): Command =>
  subcommand(name, description, example).argument('<id>', 'id of the trigger');

function withTriggers<Result>(
  ns: string,
  options: ConnectionOptions,
  terminal: Terminal,
  work: (triggers: Triggers) => Promise<Result>,
): Promise<Result> {
  if (ns.endsWith('*')) throw new UsageError('triggers need one namespace, not a pattern');
  return withRuns(ns, options, terminal, (runs) => work(runs.triggers));
}

async function printTrigger(
  ns: string,
  options: ConnectionOptions,
  terminal: Terminal,
  work: (triggers: Triggers) => Promise<Trigger>,
): Promise<void> {
  const fields = withWireNames(await withTriggers(ns, options, terminal, work));
  if (!forPeople(options, terminal)) return printJson(terminal, fields);
  printObject(terminal, Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== null)));
}

function firingText({ cron, timeZone, everySeconds, changes }: Trigger): string {
  if (cron) return `${cron} (${timeZone ?? 'UTC'})`;
  return changes ? `changes ${stringifyJson(changes)}` : `every ${stringifyJson(everySeconds)} s`;
}

const COLUMNS: Readonly<Record<string, (trigger: Trigger) => string>> = {
  ID: ({ id }) => id,
  FIRES: (trigger) => shortened(firingText(trigger)),
  AGENT: ({ agent }) => agent ?? '',
  STATE: ({ state, reason }) => (reason === null ? state : `${state} (${reason})`),
  NEXT: ({ nextAt }) => nextAt?.replace(/\.\d+Z$/, 'Z') ?? '',
  'LAST RUN': ({ lastRun }) => lastRun ?? '',
};

function listCommand(terminal: Terminal): Command {
  return subcommand('list', 'list the triggers of a namespace by id', '--prefix briefing/')
    .option('--prefix <text>', 'only ids with this prefix')
    .option('--limit <n>', 'maximum number of triggers (default: all)', (text) =>
      wholeNumber(text, '--limit'),
    )
    .action(
      async (
        ns: string,
        options: ConnectionOptions & { readonly prefix?: string; readonly limit?: number },
      ) => {
        const all = await withTriggers(ns, options, terminal, (triggers) => triggers.list(options));
        if (!forPeople(options, terminal))
          return all.forEach((trigger) => printJson(terminal, withWireNames(trigger)));
        if (all.length === 0) return terminal.err('no triggers found\n');
        const rows = all.map((trigger) => Object.values(COLUMNS).map((cellOf) => cellOf(trigger)));
        printTable(terminal, Object.keys(COLUMNS), rows);
      },
    );
}

function getCommand(terminal: Terminal): Command {
  return onTrigger('get', 'print a trigger with its state, next time and last run').action(
    (ns: string, id: string, options: ConnectionOptions) =>
      printTrigger(ns, options, terminal, (triggers) => triggers.get(id)),
  );
}

function putCommand(terminal: Terminal): Command {
  const example = `briefing --cron '0 7 * * 1-5' --time-zone Europe/Berlin --thread chat/ada`;
  const inSeconds = (option: string) => (text: string) => seconds(text, option);
  const command = onTrigger('put', 'create a trigger, or replace its definition', example)
    .option('--cron <expression>', 'fire at these times: five fields, or six that begin with the seconds')
    .option('--time-zone <name>', 'IANA time zone of --cron (default: UTC)')
    .option('--every-seconds <seconds>', 'fire at this interval', inSeconds('--every-seconds'))
    .option('--changes <json>', 'fire for each written object that matches this filter, as in the HTTP API')
    .option('--prefix <text>', 'only objects whose id has this prefix');
  return filtering(command)
    .option(
      '--thread <name>',
      'thread of the runs (default: the id; with a filter, a thread for each object)',
    )
    .option('--agent <name>', 'agent whose workers serve the runs (default: workers without an agent)')
    .option('--input <json>', 'input of the runs')
    .option('--metadata <json>', 'JSON value for the application')
    .option(
      '--timeout-seconds <seconds>',
      'working time after which a run fails (default: no limit)',
      inSeconds('--timeout-seconds'),
    )
    .option(
      '--retention-seconds <seconds>',
      'time for which a finished run is kept (default: seven days)',
      inSeconds('--retention-seconds'),
    )
    .option(
      '--spread-seconds <seconds>',
      'delay each firing by a stable offset of up to this time',
      inSeconds('--spread-seconds'),
    )
    .option(
      '--max-runs-per-hour <n>',
      'limit of runs within any hour (default for a filter: 10000)',
      (text) => wholeNumber(text, '--max-runs-per-hour'),
    )
    .option('--paused', 'store it without letting it fire')
    .addHelpText('after', PUT_HELP)
    .action((ns: string, id: string, options: PutOptions) => {
      const definition = definitionOf(options);
      return printTrigger(ns, options, terminal, (triggers) => triggers.put(id, definition));
    });
}

function definitionOf(options: PutOptions): TriggerDefinition {
  const changes = changesOf(options);
  if ([options.cron, options.everySeconds, changes].filter((cause) => cause !== undefined).length !== 1)
    throw new UsageError(
      'set exactly one of --cron, --every-seconds and a filter, such as --prefix tickets/',
    );
  const input = options.input === undefined ? undefined : jsonOf(options.input, '--input');
  const metadata = options.metadata === undefined ? undefined : jsonOf(options.metadata, '--metadata');
  return { ...options, changes, input, metadata };
}

function changesOf(options: PutOptions): TriggerFilter | undefined {
  const filter = filterOf(options);
  const hasFilter = Object.keys(filter).length > 0;
  if (options.changes === undefined) return hasFilter ? filter : undefined;
  if (hasFilter) throw new UsageError('--changes cannot be combined with --prefix, --type, --tag or --where');
  const given = jsonOf(options.changes, '--changes');
  if (typeof given !== 'object' || given === null || Array.isArray(given) || isNumber(given))
    throw new UsageError(`--changes must be a JSON object. Example: --changes '{"type":"ticket"}'`);
  return given;
}

function pauseCommand(terminal: Terminal, name: 'pause' | 'resume', description: string): Command {
  const paused = name === 'pause';
  return onTrigger(name, description).action((ns: string, id: string, options: ConnectionOptions) =>
    printTrigger(ns, options, terminal, async (triggers) =>
      triggers.put(id, { ...(await triggers.get(id)), paused, keepPaused: paused }),
    ),
  );
}

function deleteCommand(terminal: Terminal): Command {
  return onTrigger('delete', 'delete a trigger; the runs that it has sent remain').action(
    async (ns: string, id: string, options: ConnectionOptions) => {
      await withTriggers(ns, options, terminal, (triggers) => triggers.delete(id));
      if (forPeople(options, terminal)) terminal.out(`deleted trigger ${oneLine(id)}\n`);
      else printJson(terminal, { deleted: true, id });
    },
  );
}
