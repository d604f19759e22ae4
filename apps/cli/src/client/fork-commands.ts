import { Command, Option } from 'commander';
import {
  type ApiError,
  type Difference,
  MergeConflictError,
  type MergeOptions,
  type StoredObject,
} from '#client';
import { oneLine } from '../printable';
import { type Terminal, UsageError } from '../terminal';
import { type ConnectionOptions, forPeople, withClient, withConnectionOptions } from './connection';
import { listing, type ListOptions, paged } from './list-commands';
import { printJson } from './printing';
import { momentOf, type MomentOptions, wholeNumber, withMomentOptions } from './values';
import { changedFields } from './version-diff';

type DiffOptions = ListOptions & Partial<Record<'from' | 'fromSeq' | 'to' | 'toSeq' | 'with', string>>;

const FORK_HELP = `
The fork is independent of its origin, and inherits its region pin and settings.

Examples:
  $ agentstate fork agent://demo agent://retry
  $ agentstate fork agent://demo agent://retry --at-seq 12
`;
const DIFF_HELP = `
Prints the changes that lead from the first state to the second: + added, - removed, ~ replaced.

Examples:
  $ agentstate diff agent://demo --from-seq 12
  $ agentstate diff agent://demo --from 2026-11-23T09:00:00Z --to 2026-11-23T10:00:00Z
  $ agentstate diff agent://demo --with agent://retry
`;
const MERGE_HELP = `
Applies all changes of the fork since its creation or last merge, or none.

Examples:
  $ agentstate merge agent://demo agent://retry
  $ agentstate merge agent://demo agent://retry --on-conflict theirs
`;

export function forkCommand(terminal: Terminal): Command {
  return withMomentOptions(withConnectionOptions(new Command('fork')))
    .description('copy a namespace, as it is now or was in the past')
    .argument('<namespace>', 'namespace to copy')
    .argument('<fork>', 'name of the new namespace')
    .addHelpText('after', FORK_HELP)
    .action(async (ns: string, to: string, options: ConnectionOptions & MomentOptions) => {
      const moment = momentOf(options);
      const fork = await withClient(options, terminal, (client) => client.fork(ns, to, moment), { advice });
      if (!forPeople(options, terminal)) return printJson(terminal, fork);
      terminal.out(
        `forked ${ns} at ${fork.at_seq} to ${to}: ${fork.objects} objects, ${fork.streams} streams\n`,
      );
    });
}

export function diffCommand(terminal: Terminal): Command {
  return listing('diff', 'compare two moments of a namespace, or two namespaces')
    .option('--from-seq <n>', 'commit position of the first state')
    .option('--from <time>', 'time of the first state (RFC 3339)')
    .option('--to-seq <n>', 'commit position of the second state (default: the present)')
    .option('--to <time>', 'time of the second state (RFC 3339)')
    .option('--with <namespace>', 'namespace of the second state')
    .addHelpText('after', DIFF_HELP)
    .action(async (ns: string, options: DiffOptions) => {
      const [from, to] = (['from', 'to'] as const).map((name) => {
        const { at, atSeq } = momentOf({ at: options[name], atSeq: options[`${name}Seq`] }, `--${name}`);
        return at ?? atSeq;
      });
      if (from === undefined && options.with === undefined)
        throw new UsageError('nothing to compare. Set --from-seq, --from or --with.');
      const limit = wholeNumber(options.limit, '--limit');
      const compared = { from, to, with: options.with, prefix: options.prefix, ...paged(limit) };
      const print = forPeople(options, terminal) ? printDifference : printJson;
      await withClient(options, terminal, async (client) => {
        for await (const difference of client.diff(ns, compared)) print(terminal, difference);
      });
    });
}

function printDifference(terminal: Terminal, { id, change, before, after }: Difference): void {
  const fields = after ? changedFields(before ?? undefined, after) : [];
  for (const line of [`${change} ${id}`, ...fields.map((field) => `  ${field}`)])
    terminal.out(`${oneLine(line)}\n`);
}

export function mergeCommand(terminal: Terminal): Command {
  const resolution = new Option('--on-conflict <side>', 'for objects that both changed; theirs is the fork');
  return withConnectionOptions(new Command('merge'))
    .description('apply the changes of a fork to its origin')
    .argument('<namespace>', 'namespace that was forked')
    .argument('<fork>', 'the fork')
    .addOption(resolution.choices(['fail', 'ours', 'theirs']).default('fail'))
    .addHelpText('after', MERGE_HELP)
    .action(async (ns: string, from: string, options: ConnectionOptions & MergeOptions) => {
      const { onConflict } = options;
      const merge = await withClient(options, terminal, (client) => client.merge(ns, from, { onConflict }), {
        advice,
      });
      if (!forPeople(options, terminal)) return printJson(terminal, merge);
      const { added, changed, removed, streams, commit_seq: seq } = merge;
      const counts = `${added} added, ${changed} changed, ${removed} removed`;
      terminal.out(`merged ${from} at ${seq}: ${counts}${streams ? `; streams: ${streams}` : ''}\n`);
    });
}

function advice(error: ApiError): string | undefined {
  // Another node doesn't help if the pins of the two namespaces differ.
  if (error.code === 'region_not_allowed' && error.problem.region === undefined) return '';
  if (!(error instanceof MergeConflictError)) return undefined;
  const lines = error.conflicts.map(({ id, stream, ours, theirs }) =>
    oneLine(stream ? `  the stream ${id}` : `  ${id}: ours ${versionOf(ours)}, theirs ${versionOf(theirs)}`),
  );
  return ['', ...lines, 'Choose a side with --on-conflict.'].join('\n');
}

function versionOf(object: StoredObject | null): string {
  return object ? `version ${object.commit_seq}${object.by ? ` by ${object.by}` : ''}` : 'deleted';
}
