import { Command } from 'commander';
import type { Erasure } from '#client';
import { type Terminal, UsageError } from '../terminal';
import { type ConnectionOptions, forPeople, withClient, withConnectionOptions } from './connection';
import { diskWaitLines } from './disk-waits';
import { filtering, filterOf, type FilterOptions } from './list-commands';
import { printJson, printTable } from './printing';

interface ErasureOptions extends ConnectionOptions {
  readonly wait?: true;
}
interface EraseOptions extends ErasureOptions, FilterOptions {
  readonly id?: string;
  readonly all?: true;
}

const ERASE_HELP = `
Erases every matching version, and all earlier versions of the same object, from the files of every node. This cannot be
undone. Snapshots are rewritten without the data, and keep their ids.

Examples:
  $ agentstate erase agent://demo --tag user=ada --wait
  $ agentstate erase agent://demo --id task-1
`;
const ERASURE_HELP = `
Examples:
  $ agentstate erasure agent://demo 12
  $ agentstate erasure agent://demo 12 --wait --output json
`;

export function eraseCommand(terminal: Terminal): Command {
  return filtering(waiting('erase', 'erase objects and their history from every node'))
    .option('--prefix <text>', 'only ids with this prefix')
    .option('--id <id>', 'only the object with this id')
    .option('--all', 'erase all objects of the namespace')
    .addHelpText('after', ERASE_HELP)
    .action(async (ns: string, options: EraseOptions) => {
      const { id, wait, all = false } = options;
      const filter = { ...filterOf(options), ...(id !== undefined && { id: { gte: id, lte: id } }) };
      if (all !== (Object.keys(filter).length === 0))
        throw new UsageError('give either conditions, such as --tag user=ada, or --all');
      await withClient(options, terminal, async (client) => {
        const started = await client.erase(ns, filter);
        terminal.err(`started; see its progress with: agentstate erasure ${ns} ${started.id}\n`);
        print(terminal, options, wait ? await client.erasure(ns, started.id, { wait }) : started);
      });
    });
}

export function erasureCommand(terminal: Terminal): Command {
  return waiting('erasure', 'print the progress or the receipt of an erasure')
    .argument('<id>', 'id of the erasure')
    .addHelpText('after', ERASURE_HELP)
    .action(async (ns: string, id: string, options: ErasureOptions) => {
      const { wait } = options;
      print(
        terminal,
        options,
        await withClient(options, terminal, (client) => client.erasure(ns, id, { wait })),
      );
    });
}

function waiting(name: string, description: string): Command {
  const command = new Command(name)
    .description(description)
    .argument('<namespace>', 'namespace, for example agent://demo');
  return withConnectionOptions(command).option('--wait', 'wait for the receipt');
}

function print(terminal: Terminal, options: ConnectionOptions, erasure: Erasure): void {
  if (!forPeople(options, terminal)) return printJson(terminal, erasure);
  describeErasure(terminal, 'erasure', erasure);
}

export function describeErasure(terminal: Terminal, noun: 'erasure' | 'removal', erasure: Erasure): void {
  const { id, state, objects, versions, streams, waiting_for: pending, receipt } = erasure;
  terminal.out(
    `${noun} ${id}: ${state}; objects: ${objects}, versions: ${versions}${streams ? `, streams: ${streams}` : ''}\n`,
  );
  if (erasure.found_nothing) terminal.out('found no data and no settings\n');
  if (erasure.receipt_due_at) terminal.out(`receipt due: ${erasure.receipt_due_at}\n`);
  if (pending.length > 0) terminal.out(`waiting for: ${pending.join(', ')}\n`);
  if (erasure.waiting_for_disk) terminal.out(diskWaitLines(erasure.waiting_for_disk));
  if (!receipt) return;
  printTable(
    terminal,
    ['NODE', 'REGION', 'ERASED'],
    receipt.nodes.map(({ node, region, erased_at: time }) => [node, region, time]),
  );
  terminal.out(`not covered: ${receipt.not_covered.join(', ')}\n`);
  if (receipt.backups_expire_at) terminal.out(`in backups until: ${receipt.backups_expire_at}\n`);
  if (receipt.forks.length > 0) terminal.out(`forks: ${receipt.forks.join(', ')}\n`);
}
