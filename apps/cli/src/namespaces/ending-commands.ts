// The commands that delete the settings of a namespace, or all of it.
import { setTimeout as delay } from 'node:timers/promises';
import type { Command } from 'commander';
import type { Erasure } from '#client';
import { describeErasure } from '../client/erase-commands';
import { AdminClient } from '../cluster/admin-client';
import { CONNECTION_HELP, print, requestCommand, type RequestOptions } from '../cluster/request-command';
import { CommandFailure, type Terminal, UsageError } from '../terminal';

interface EndingOptions extends RequestOptions {
  readonly yes?: true;
  readonly wait?: true;
}

/** `null` stands for all regions. Servers up to version 0.3 only return `regions`. */
interface Pins {
  readonly regions?: readonly string[] | null;
  readonly regions_after_delete?: readonly string[] | null;
}

const FIRST_POLL_MS = 200;
const LONGEST_POLL_MS = 2_000;
/** A wait can take hours, and must outlast the restart of a node. */
const POLL_RETRY = { maxRetries: 30 };

const DELETE_HELP = `${CONNECTION_HELP}
Only the settings are deleted. The data and its history stay, and move to the regions of an enclosing pattern, or to all
regions. To erase them instead, use "namespaces remove". Deleting a pattern that pins data needs a confirmation.

Examples:
  $ agentstate namespaces delete agent://demo
  $ agentstate namespaces delete 't/eu/*' --yes
`;
const REMOVE_HELP = `${CONNECTION_HELP}
Erases the objects, streams, runs, history and search indexes of one namespace from the files of every node, and then
deletes its own settings. This cannot be undone. Writes are refused until the receipt. Backups and forks are not erased.

Examples:
  $ agentstate namespaces remove t/eu/acme
  $ agentstate namespaces remove t/eu/acme --yes --wait --output json
`;
const REMOVAL_HELP = `${CONNECTION_HELP}
A receipt is kept for 30 days.

Examples:
  $ agentstate namespaces removal t/eu/acme --wait
`;

export function pathOf(ns: string): string {
  return `/admin/namespaces/${encodeURIComponent(ns)}`;
}

export function deleteCommand(terminal: Terminal): Command {
  return requestCommand('delete', DELETE_HELP)
    .description('delete only the settings of a namespace or a pattern; the data is kept')
    .argument('<namespace>', 'name of the namespace, or a pattern such as t/eu/*')
    .option('--yes', 'do not ask before lifting the region pin of a pattern')
    .action(async (ns: string, options: EndingOptions) => {
      const admin = new AdminClient(options, terminal);
      const { regions, regions_after_delete: after } = (await admin.send('GET', pathOf(ns))) as Pins;
      const liftsPin = regions && !after?.every((region) => regions.includes(region));
      const where = after ? after.join(', ') : 'all regions';
      const effect = liftsPin ? `will move from ${regions.join(', ')} to ${where}` : `stay in ${where}`;
      const needsConfirmation = liftsPin && ns.endsWith('*');
      if (needsConfirmation) await confirm(terminal, options, `The data and the history of ${ns} ${effect}.`);
      await admin.send('DELETE', `${pathOf(ns)}${needsConfirmation || options.yes ? '?confirm=true' : ''}`);
      const text = `Deleted only the settings of ${ns}. The data and the history ${effect}.\nTo erase a namespace, use: agentstate namespaces remove\n`;
      print(terminal, options, {}, text);
      if (options.output === 'json' && liftsPin) terminal.err(text);
    });
}

export function removeCommand(terminal: Terminal): Command {
  return requestCommand('remove', REMOVE_HELP)
    .description('erase a namespace from every node, and delete its settings')
    .argument('<namespace>', 'name of the namespace')
    .option('--yes', 'do not ask')
    .option('--wait', 'wait for the receipt')
    .action(async (ns: string, options: EndingOptions) => {
      if (ns.endsWith('*')) throw new UsageError('a pattern cannot be removed; name one namespace');
      await confirm(terminal, options, `This erases all data and history of ${ns}, and cannot be undone.`);
      const started = (await new AdminClient(options, terminal).send(
        'POST',
        `${pathOf(ns)}/removal`,
      )) as Erasure;
      if (started.found_nothing)
        terminal.err(
          `warning: ${ns} has no data and no settings. Check the name, unless you have removed it before.\n`,
        );
      terminal.err(`started; see its progress with: agentstate namespaces removal ${ns}\n`);
      await report(terminal, options, started);
    });
}

export function removalCommand(terminal: Terminal): Command {
  return requestCommand('removal', REMOVAL_HELP)
    .description('print the progress or the receipt of a removal')
    .argument('<namespace>', 'name of the namespace')
    .option('--wait', 'wait for the receipt')
    .action(async (ns: string, options: EndingOptions) => {
      const removal = await new AdminClient(options, terminal).send('GET', `${pathOf(ns)}/removal`);
      await report(terminal, options, removal as Erasure);
    });
}

export async function confirm(
  { person }: Terminal,
  { yes }: EndingOptions,
  consequence: string,
): Promise<void> {
  if (yes) return;
  if (person === undefined) throw new UsageError(`${consequence} Add --yes to confirm.`);
  const reply = await person.ask(`${consequence} Continue? [y/N] `);
  if (!/^y(es)?$/i.test(reply.trim())) throw new CommandFailure('Cancelled; nothing was changed.');
}

async function report(terminal: Terminal, options: EndingOptions, first: Erasure): Promise<void> {
  const admin = new AdminClient(options, terminal);
  let removal = first;
  for (let pauseMs = FIRST_POLL_MS; options.wait && removal.state !== 'done'; pauseMs += FIRST_POLL_MS) {
    await delay(Math.min(pauseMs, LONGEST_POLL_MS));
    removal = (await admin.send('GET', `${pathOf(first.ns)}/removal`, undefined, {
      retry: POLL_RETRY,
    })) as Erasure;
  }
  if (options.output === 'json') print(terminal, options, removal, '');
  else describeErasure(terminal, 'removal', removal);
}
