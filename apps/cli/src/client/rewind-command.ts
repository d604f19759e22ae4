import { Command } from 'commander';
import type { Rewind } from '#client';
import { oneLine } from '../printable';
import { type Terminal, UsageError } from '../terminal';
import { type ConnectionOptions, forPeople, withClient, withConnectionOptions } from './connection';
import { printJson } from './printing';
import { momentOf, type MomentOptions, withMomentOptions } from './values';

const HELP = `
Writes new commits, so a second rewind can undo them. Stops the unfinished runs. Streams stay as they are.

Examples:
  $ agentstate rewind agent://demo --at-seq 12
  $ agentstate rewind agent://demo --at 2026-11-23T09:00:00Z
`;

export function rewindCommand(terminal: Terminal): Command {
  return withMomentOptions(withConnectionOptions(new Command('rewind')))
    .description('return the objects of a namespace to an earlier moment')
    .argument('<namespace>', 'namespace to rewind')
    .addHelpText('after', HELP)
    .action(async (ns: string, options: ConnectionOptions & MomentOptions) => {
      const moment = momentOf(options);
      if (moment.at === undefined && moment.atSeq === undefined)
        throw new UsageError('no moment to return to. Set --at-seq or --at.');
      const rewind = await withClient(options, terminal, (client) => client.rewind(ns, moment));
      if (!forPeople(options, terminal)) return printJson(terminal, rewind);
      for (const line of describe(ns, rewind)) terminal.out(`${oneLine(line)}\n`);
    });
}

function* describe(ns: string, rewind: Rewind): Generator<string> {
  const { added, changed, removed, expired } = rewind;
  yield `rewound ${ns} to ${rewind.at_seq}: ${added} added, ${changed} changed, ${removed} removed`;
  if (expired > 0) yield `objects that have expired since: ${expired}`;
  if (rewind.stopped_runs > 0) yield `stopped runs: ${rewind.stopped_runs}`;
  for (const id of rewind.streams) yield `not rewound: the stream ${id}`;
  if (rewind.more_streams) yield 'not rewound: further streams';
  for (const thread of rewind.skipped_threads)
    yield `not rewound: ${thread}, which would need a deleted stream`;
  if (rewind.more_skipped_threads) yield 'not rewound: further threads';
  yield `to undo: agentstate rewind ${ns} --at-seq ${rewind.undo_seq}`;
}
