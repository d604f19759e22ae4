import { Command, Option } from 'commander';
import {
  ApiError,
  type Client,
  ConfigurationError,
  type ListRunsOptions,
  type Run,
  type RunEvent,
  type Runs,
  type RunTimelineItem,
  type RunWait,
  type SendOptions,
  stringifyJson,
} from '#client';
import { exceptionOf } from '#contracts';
import { shortened } from '../cluster/table';
import { CommandFailure, outAndWait, type Terminal, UsageError } from '../terminal';
import { type ConnectionOptions, forPeople, withClient, withConnectionOptions } from './connection';
import { printJson, printObject, printTable, withWireNames } from './printing';
import { type RetryOptions, retryRuns } from './run-retries';
import { durationText, TIMELINE_HEAD, timelineRows } from './run-timeline';
import { bodyOf, delaySeconds, jsonOf, momentOf, seconds, wholeNumber } from './values';

const STATUSES = ['queued', 'running', 'waiting', 'done', 'stopped', 'failed'];
const PATTERN = 'namespace, or a pattern such as t/eu/*';
const FILTERS = ['thread', 'agent', 'parent', 'trigger', 'since', 'until', 'limit'] as const;
const OPTIONS_OF_ONE_NAMESPACE = ['--thread', '--parent', '--trigger', '--taken-by', '--taken'];

const RETRY_HELP = `  $ agentstate runs retry 't/eu/*' --agent chat --since 2026-11-23T09:00:00Z

Without ids, it retries all failed runs that match the options. A successor continues after the stored effects of its run.
A failed child is retried through its root, and runs that have a successor are skipped, so it is safe to repeat the command.
A refused run doesn't count towards --limit. The exit code is 1 if a run was refused.
`;

export function runsCommand(terminal: Terminal): Command {
  return [
    listCommand,
    showCommand,
    sendCommand,
    followCommand,
    answerCommand,
    stopCommand,
    retryCommand,
  ].reduce(
    (runs, command) => runs.addCommand(command(terminal)),
    new Command('runs').description('send, follow, answer, stop and retry the runs of agents'),
  );
}

const subcommand = (
  name: string,
  description: string,
  example: string,
  ns = 'namespace, for example support',
): Command =>
  withConnectionOptions(new Command(name).description(description))
    .argument('<namespace>', ns)
    .addHelpText('after', `\nExamples:\n  $ agentstate runs ${name} support ${example}`);

export function withRuns<Result>(
  ns: string,
  options: ConnectionOptions,
  terminal: Terminal,
  work: (runs: Runs, client: Client) => Promise<Result>,
): Promise<Result> {
  return withClient(options, terminal, (client) =>
    work(client.runs(ns), client).catch((error: unknown) => {
      // This error concerns an argument, not the connection.
      throw error instanceof ConfigurationError ? new UsageError(`${error.message}.`) : error;
    }),
  );
}

const fieldsOf = (run: Run): object =>
  withWireNames({ ...run, trigger: run.trigger && withWireNames(run.trigger) });

const WAIT_SUBJECTS: Partial<Record<RunWait['type'], string>> = {
  worker: 'worker of agent',
  message: 'message for',
};

function waitText({ type, name, until }: RunWait): string {
  const subject = name === null ? type : `${WAIT_SUBJECTS[type] ?? type} ${name}`;
  return until === null ? subject : `${subject} until ${until}`;
}

const waitsOf = ({ waitsFor }: Run): string => waitsFor.map(waitText).join(', ');

async function printRun(
  ns: string,
  options: ConnectionOptions,
  terminal: Terminal,
  work: (runs: Runs) => Promise<Run>,
): Promise<void> {
  printFields(terminal, options, await withRuns(ns, options, terminal, work));
}

function printFields(
  terminal: Terminal,
  options: ConnectionOptions,
  run: Run,
  timeline?: readonly RunTimelineItem[],
): void {
  if (!forPeople(options, terminal))
    return printJson(terminal, { ...fieldsOf(run), timeline: timeline?.map(withWireNames) });
  printObject(terminal, { ...fieldsOf(run), waits_for: waitsOf(run) });
  if (!timeline) return;
  terminal.out('\n');
  printTable(terminal, TIMELINE_HEAD, timelineRows(timeline, causeOf));
}

function withFilter(command: Command, statuses: readonly string[]): Command {
  const time = (option: string) => (at: string) => momentOf({ at }, option).at;
  return command
    .option('--thread <name>', 'only the runs of this thread; not with a pattern')
    .addOption(new Option('--status <status>', 'only the runs with this status').choices(statuses))
    .option('--agent <name>', 'only the runs of this agent')
    .option('--parent <id>', 'only the children of this run; not with a pattern')
    .option('--trigger <id>', 'only the runs of this trigger, and their children; not with a pattern')
    .option(
      '--since <time>',
      'only the runs whose last change is at or after this time (RFC 3339)',
      time('--since'),
    )
    .option('--until <time>', 'only the runs whose last change is before this time', time('--until'))
    .option('--limit <n>', 'only the runs that changed last', (text) => wholeNumber(text, '--limit'))
    .hook('preAction', ({ args: [ns] }) => {
      const given = command.options.filter(
        (option) => command.getOptionValue(option.attributeName()) !== undefined,
      );
      const flag = OPTIONS_OF_ONE_NAMESPACE.find((name) => given.some(({ long }) => long === name));
      if (flag && ns?.endsWith('*')) throw new UsageError(`${flag} needs one namespace, not a pattern`);
    });
}

/** The exception of a Python traceback follows its last frame. Any other error begins with its message. */
function causeOf(error: string): string {
  return exceptionOf(error) ?? error.trim().split('\n', 1).join();
}

function statusText({ status, successor, takenBy }: Run): string {
  if (takenBy) return 'taken';
  return status === 'failed' && successor ? 'retried' : status;
}

/** A retry has changed its failed run, so that one no longer has the time of its end. */
function durationOf({ status, successor, createdAt, updatedAt }: Run): string {
  if (successor) return '-';
  const isFinished = ['done', 'stopped', 'failed'].includes(status);
  return durationText((isFinished ? Date.parse(updatedAt) : Date.now()) - Date.parse(createdAt));
}

function printRuns(terminal: Terminal, ns: string, { status }: ListRunsOptions, all: readonly Run[]): void {
  const columns: Record<string, (run: Run) => string> = {
    ...(ns.endsWith('*') && { NAMESPACE: (run) => run.namespace ?? '' }),
    ID: (run) => run.id,
    THREAD: (run) => run.thread,
    STATUS: statusText,
    ATTEMPT: (run) => `${run.attempts}`,
    DURATION: durationOf,
    CHANGED: (run) => run.updatedAt.replace(/\.\d+Z$/, 'Z'),
    ...(all.some(({ trigger }) => trigger) && { TRIGGER: (run) => run.trigger?.id ?? '' }),
    ...(all.some(({ topic }) => topic) && { TOPIC: (run) => run.topic ?? '' }),
    ...(all.some(({ takenBy }) => takenBy) && { 'TAKEN BY': (run) => run.takenBy ?? '' }),
    // In a list of failures, the error needs their room.
    ...(status !== 'failed' && {
      WORKER: (run) => run.worker ?? '',
      'WAITS FOR': (run) => shortened(waitsOf(run), 80),
      INPUT: (run) => shortened(stringifyJson(run.input), 40),
    }),
    ...(all.some(({ error }) => error) && { ERROR: (run) => shortened(causeOf(run.error ?? ''), 160) }),
  };
  const rows = all.map((run) => Object.values(columns).map((cellOf) => cellOf(run)));
  printTable(terminal, Object.keys(columns), rows);
}

function listCommand(terminal: Terminal): Command {
  return withFilter(
    subcommand('list', 'list runs in the order of sending', '--status waiting', PATTERN),
    STATUSES,
  )
    .option('--taken-by <id>', 'only the messages that this run has taken; not with a pattern')
    .option('--taken', 'only the messages that any run has taken; not with a pattern')
    .addHelpText('after', `  $ agentstate runs list 't/eu/*' --status failed --since 2026-11-23T09:00:00Z\n`)
    .action(async (ns: string, options: ConnectionOptions & ListRunsOptions) => {
      const all = await withRuns(ns, options, terminal, (runs) => runs.list(options));
      if (!forPeople(options, terminal)) return all.forEach((run) => printJson(terminal, fieldsOf(run)));
      if (all.length === 0) return terminal.err('no runs found\n');
      printRuns(terminal, ns, options, all);
    });
}

function retryCommand(terminal: Terminal): Command {
  return withFilter(
    subcommand('retry', 'continue failed runs, after showing their number', 'message-1', PATTERN),
    ['failed'],
  )
    .argument('[ids...]', 'ids of the runs (default: the failed runs that match the options)')
    .option(
      '--from-step <name>',
      'discard the outcome of this call and all later ones, and repeat those calls',
    )
    .option('--yes', 'do not ask')
    .addHelpText('after', RETRY_HELP)
    .action(async (ns: string, ids: readonly string[], options: RetryOptions) => {
      const filter = FILTERS.find((name) => options[name] !== undefined);
      if (ids.length > 0 && filter) throw new UsageError(`ids cannot be combined with --${filter}`);
      if (ids.length > 0 && ns.endsWith('*')) throw new UsageError('ids need one namespace, not a pattern');
      await withRuns(ns, options, terminal, (_, client) => retryRuns(client, terminal, { ns, ids }, options));
    });
}

function showCommand(terminal: Terminal): Command {
  return subcommand('show', 'print a run with its waits, questions, output, error and timeline', 'message-1')
    .argument('<id>', 'id of the run')
    .action((ns: string, id: string, options: ConnectionOptions) =>
      withRuns(ns, options, terminal, async (runs) => {
        const run = await runs.get(id);
        // Older servers have no timelines, and neither has a cluster during its upgrade.
        const timeline = await runs.timeline(id).catch((error: unknown) => {
          if (!(error instanceof ApiError)) throw error;
          return void terminal.err(`the timeline is not available: ${error.message}\n`);
        });
        printFields(terminal, options, run, timeline);
      }),
    );
}

function sendCommand(terminal: Terminal): Command {
  const ifBusy = new Option(
    '--if-busy <action>',
    'if the thread has an unfinished run (default: queue); join sends a message, which that run can take',
  );
  return subcommand(
    'send',
    'store a run for the workers',
    `thread-7 '{"text":"Refund my kettle"}' --id message-1`,
  )
    .argument('<thread>', 'name of the thread')
    .argument('[input]', 'JSON value (default: standard input)')
    .option('--id <id>', 'id of the run; one that was sent before prints that run (default: random)')
    .addOption(ifBusy.choices(['queue', 'reject', 'interrupt', 'join']))
    .option('--topic <name>', 'topic of the message; needs --if-busy join')
    .option('--agent <name>', 'agent whose workers serve the run (default: workers without an agent)')
    .option('--delay-seconds <seconds>', 'time before the run joins its thread', (text) =>
      delaySeconds(text, '--delay-seconds'),
    )
    .option(
      '--timeout-seconds <seconds>',
      'working time after which the run fails (default: no limit)',
      (text) => seconds(text, '--timeout-seconds'),
    )
    .option('--retry-of <id>', 'finished run whose idempotency keys this one gets, to start it over')
    .option('--metadata <json>', 'JSON value for the application')
    .addHelpText('after', `  $ agentstate runs send support thread-7 '"yes"' --if-busy join --topic reply\n`)
    .action(
      async (
        ns: string,
        thread: string,
        text: string | undefined,
        options: ConnectionOptions & SendOptions & { readonly metadata?: string },
      ) => {
        if (options.topic !== undefined && options.ifBusy !== 'join')
          throw new UsageError('only a message has a topic. Add --if-busy join.');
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
      return `\n[${event.data.taken_by ? `taken by run ${event.data.taken_by}` : event.data.status}]\n`;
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
