import { Command, Option } from 'commander';
import {
  ConfigurationError,
  type ListRunsOptions,
  type Run,
  type RunEvent,
  type Runs,
  type RunWait,
  type SendOptions,
  stringifyJson,
} from '#client';
import { shortened } from '../cluster/table';
import { CommandFailure, outAndWait, type Terminal, UsageError } from '../terminal';
import { type ConnectionOptions, forPeople, withClient, withConnectionOptions } from './connection';
import { printJson, printObject, printTable } from './printing';
import { bodyOf, delaySeconds, jsonOf, seconds, wholeNumber } from './values';

const STATUSES = ['queued', 'running', 'waiting', 'done', 'stopped', 'failed'];

export function runsCommand(terminal: Terminal): Command {
  return [listCommand, showCommand, sendCommand, followCommand, answerCommand, stopCommand].reduce(
    (runs, command) => runs.addCommand(command(terminal)),
    new Command('runs').description('send, follow, answer and stop the runs of agents'),
  );
}

const subcommand = (name: string, description: string, example: string): Command =>
  withConnectionOptions(new Command(name).description(description))
    .argument('<namespace>', 'namespace, for example support')
    .addHelpText('after', `\nExamples:\n  $ agentstate runs ${name} support ${example}\n`);

function withRuns<Result>(
  ns: string,
  options: ConnectionOptions,
  terminal: Terminal,
  work: (runs: Runs) => Promise<Result>,
): Promise<Result> {
  return withClient(options, terminal, (client) =>
    work(client.runs(ns)).catch((error: unknown) => {
      // This error concerns an argument, not the connection.
      throw error instanceof ConfigurationError ? new UsageError(`${error.message}.`) : error;
    }),
  );
}

const fieldsOf = ({ retryOf, waitsFor, createdAt, updatedAt, ...run }: Run): object => ({
  ...run,
  retry_of: retryOf,
  waits_for: waitsFor,
  created_at: createdAt,
  updated_at: updatedAt,
});

function waitText({ type, name, until }: RunWait): string {
  const subject = name === null ? type : `${type === 'worker' ? 'worker of agent' : type} ${name}`;
  return until === null ? subject : `${subject} until ${until}`;
}

const waitsOf = ({ waitsFor }: Run): string => waitsFor.map(waitText).join(', ');

async function printRun(
  ns: string,
  options: ConnectionOptions,
  terminal: Terminal,
  work: (runs: Runs) => Promise<Run>,
): Promise<void> {
  const run = await withRuns(ns, options, terminal, work);
  if (forPeople(options, terminal)) printObject(terminal, { ...fieldsOf(run), waits_for: waitsOf(run) });
  else printJson(terminal, fieldsOf(run));
}

function listCommand(terminal: Terminal): Command {
  return subcommand('list', 'list runs in the order of sending', '--status waiting')
    .option('--thread <name>', 'only the runs of this thread')
    .addOption(new Option('--status <status>', 'only the runs with this status').choices(STATUSES))
    .option('--agent <name>', 'only the runs of this agent')
    .option('--parent <id>', 'only the children of this run')
    .option('--limit <n>', 'only the runs that changed last', (text) => wholeNumber(text, '--limit'))
    .action(async (ns: string, options: ConnectionOptions & ListRunsOptions) => {
      const all = await withRuns(ns, options, terminal, (runs) => runs.list(options));
      if (!forPeople(options, terminal)) return all.forEach((run) => printJson(terminal, fieldsOf(run)));
      if (all.length === 0) return terminal.err('no runs found\n');
      const rows = all.map((run) => [
        ...[run.id, run.thread, run.status, `${run.attempts}`, run.worker ?? ''],
        shortened(waitsOf(run), 80),
        shortened(stringifyJson(run.input), 40),
      ]);
      printTable(terminal, ['ID', 'THREAD', 'STATUS', 'ATTEMPT', 'WORKER', 'WAITS FOR', 'INPUT'], rows);
    });
}

function showCommand(terminal: Terminal): Command {
  return subcommand('show', 'print a run with its waits, questions, output and error', 'message-1')
    .argument('<id>', 'id of the run')
    .action((ns: string, id: string, options: ConnectionOptions) =>
      printRun(ns, options, terminal, (runs) => runs.get(id)),
    );
}

function sendCommand(terminal: Terminal): Command {
  const ifBusy = new Option('--if-busy <action>', 'if the thread has an unfinished run (default: queue)');
  return subcommand(
    'send',
    'store a run for the workers',
    `thread-7 '{"text":"Refund my kettle"}' --id message-1`,
  )
    .argument('<thread>', 'name of the thread')
    .argument('[input]', 'JSON value (default: standard input)')
    .option('--id <id>', 'id of the run; one that was sent before prints that run (default: random)')
    .addOption(ifBusy.choices(['queue', 'reject', 'interrupt']))
    .option('--agent <name>', 'agent whose workers serve the run (default: workers without an agent)')
    .option('--delay-seconds <seconds>', 'time before the run joins its thread', (text) =>
      delaySeconds(text, '--delay-seconds'),
    )
    .option(
      '--timeout-seconds <seconds>',
      'working time after which the run fails (default: no limit)',
      (text) => seconds(text, '--timeout-seconds'),
    )
    .option('--metadata <json>', 'JSON value for the application')
    .action(
      async (
        ns: string,
        thread: string,
        text: string | undefined,
        options: ConnectionOptions & SendOptions & { readonly metadata?: string },
      ) => {
        const metadata = options.metadata === undefined ? undefined : jsonOf(options.metadata, '--metadata');
        const input = await bodyOf(text, undefined);
        await printRun(ns, options, terminal, (runs) => runs.send(thread, input, { ...options, metadata }));
      },
    );
}

function followCommand(terminal: Terminal): Command {
  return subcommand('follow', 'print the events of a run until its end; fails if the run does', 'message-1')
    .argument('<id>', 'id of the run')
    .option('--after <offset>', 'begin after this event', (text) => wholeNumber(text, '--after'))
    .action((ns: string, id: string, options: ConnectionOptions & { readonly after?: number }) =>
      withRuns(ns, options, terminal, async (runs) => {
        for await (const event of runs.events(id, options)) {
          if (forPeople(options, terminal)) await outAndWait(terminal, textOf(event));
          else printJson(terminal, event);
          if (event.type === 'end' && event.data.status === 'failed')
            throw new CommandFailure(`the run has failed: ${event.data.error}`);
        }
      }),
    );
}

function textOf(event: RunEvent): string {
  switch (event.type) {
    case 'output':
      return typeof event.data === 'string' ? event.data : `${stringifyJson(event.data)}\n`;
    case 'waiting':
      return `\n[waiting for ${event.data.id}: ${stringifyJson(event.data.data)}]\n`;
    case 'restart':
      return `\n[restart: the output after event ${event.data.offset} no longer counts]\n`;
    case 'end':
      return `\n[${event.data.status}]\n`;
  }
}

function answerCommand(terminal: Terminal): Command {
  return subcommand('answer', 'answer a question of a waiting run', 'message-1 approve true')
    .argument('<id>', 'id of the run')
    .argument('<question>', 'id of the question')
    .argument('<value>', 'the answer, as JSON')
    .action((ns: string, id: string, question: string, value: string, options: ConnectionOptions) =>
      printRun(ns, options, terminal, (runs) => runs.answer(id, question, jsonOf(value, 'the answer'))),
    );
}

function stopCommand(terminal: Terminal): Command {
  return subcommand('stop', 'stop a queued, running or waiting run', 'message-1')
    .argument('<id>', 'id of the run')
    .action((ns: string, id: string, options: ConnectionOptions) =>
      printRun(ns, options, terminal, (runs) => runs.stop(id)),
    );
}
