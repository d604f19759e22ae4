import type { Command } from 'commander';
import { oneLine } from '../printable';
import type { Terminal } from '../terminal';
import { AdminClient } from './admin-client';
import { print, requestCommand, type RequestOptions } from './request-command';
import { table } from './table';

interface Job {
  readonly name: string;
  readonly key: string | null;
  readonly state: string;
  readonly reason: string | null;
  readonly progress: string | null;
  readonly last_error: string | null;
}

const HELP = `
Each node lists only its own work. Select it with --endpoint or AGENTSTATE_ENDPOINT (default: http://127.0.0.1:8080).
Outside dev mode the command needs a token with ADMIN on admin://global: --token or AGENTSTATE_TOKEN.
The exit code is 0 even if a job is failing. docs/operations/background-jobs.md explains the jobs.

Examples:
  $ agentstate cluster jobs
  $ agentstate cluster jobs --endpoint http://10.0.0.2:8080 --output json
`;

export function jobsCommand(terminal: Terminal): Command {
  return requestCommand('jobs', HELP)
    .description('show the background work of a node')
    .action(async (options: RequestOptions) => {
      const jobs = (await new AdminClient(options, terminal).send('GET', '/admin/jobs')) as readonly Job[];
      print(terminal, options, jobs, explain(jobs));
    });
}

function explain(jobs: readonly Job[]): string {
  if (jobs.length === 0) return 'no background work is running, waiting or failing on this node\n';
  const rows = jobs.map(({ name, key, state, progress }) => [name, key ?? '-', state, progress ?? '-']);
  // Below the table, because a narrow terminal would cut them off.
  const causes = jobs.flatMap(({ name, key, reason, last_error: error }) => {
    const cause = reason ?? error;
    return cause === null ? [] : [`${oneLine(`${name}${key === null ? '' : ` (${key})`}: ${cause}`)}\n`];
  });
  return [table([['JOB', 'KEY', 'STATE', 'PROGRESS'], ...rows]), causes.join('')].filter(Boolean).join('\n');
}
