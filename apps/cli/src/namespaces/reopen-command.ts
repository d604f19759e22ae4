import type { Command } from 'commander';
import { AdminClient } from '../cluster/admin-client';
import { CONNECTION_HELP, print, requestCommand, type RequestOptions } from '../cluster/request-command';
import { CommandFailure, type Terminal } from '../terminal';
import { confirm, pathOf } from './ending-commands';

interface Reopening {
  readonly reopened: readonly string[];
  readonly pending: readonly { readonly ns: string; readonly reason: string }[];
}

/** Unlike other `POST` requests, this one can be repeated. */
const RETRY = { maxRetries: 2 };

const HELP = `${CONNECTION_HELP}
Makes the names of a group that was given up, in a restore or with a lost node, usable again. They are empty, and keep their
region pins and other settings. Names in other groups are not changed. The command can be repeated, and exits with 0 once
all matching names accept writes.

Examples:
  $ agentstate namespaces reopen 't/eu/*'
  $ agentstate namespaces reopen agent://demo --yes
`;

export function reopenCommand(terminal: Terminal): Command {
  return requestCommand('reopen', HELP)
    .description('make the names of a lost group usable again, without their data')
    .argument('<namespace>', 'name of the namespace, or a pattern such as t/eu/*')
    .option('--yes', 'do not ask')
    .action(async (name: string, options: RequestOptions & { readonly yes?: true }) => {
      await confirm(
        terminal,
        options,
        `The lost namespaces that match ${name} begin again without their data. A remaining replica of their group is deleted once all its names are reopened.`,
      );
      const reopening = await reopenAll(new AdminClient(options, terminal), name);
      print(terminal, options, reopening, explain(name, reopening));
      const reasons = reopening.pending.map(({ ns, reason }) => `  ${ns}: ${reason}`);
      if (reasons.length > 0)
        throw new CommandFailure(
          ['these names may not accept writes yet; repeat the command to continue:', ...reasons].join('\n'),
        );
    });
}

/** A request ends after some seconds, so thousands of names take several. */
async function reopenAll(admin: AdminClient, name: string): Promise<Reopening> {
  let reopened: readonly string[] = [];
  for (;;) {
    const path = `${pathOf(name)}/reopen`;
    const last = (await admin.send('POST', path, undefined, { retry: RETRY })) as Reopening;
    reopened = [...reopened, ...last.reopened];
    if (last.pending.length === 0 || last.reopened.length === 0) return { reopened, pending: last.pending };
  }
}

function explain(name: string, { reopened, pending }: Reopening): string {
  if (reopened.length === 0 && pending.length === 0)
    return `Nothing to reopen: no name that matches ${name} is in a group that was given up.\n`;
  return reopened.map((ns) => `reopened ${ns}\n`).join('');
}
