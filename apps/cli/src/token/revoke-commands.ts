import type { Command } from 'commander';
import { AdminClient } from '../cluster/admin-client';
import { CONNECTION_HELP, print, requestCommand, type RequestOptions } from '../cluster/request-command';
import { table } from '../cluster/table';
import { type Terminal, UsageError } from '../terminal';
import { rejectRepetitions } from './capability';
import { durationSeconds } from './duration';

const KINDS = ['jti', 'sub', 'kid'] as const;
type TargetOptions = RequestOptions & Partial<Record<(typeof KINDS)[number] | 'ttl', string>>;

interface Revocation {
  readonly kind: string;
  readonly value: string;
  readonly revoked_at: string;
  readonly expires_at: string | null;
}

const REVOKE_HELP = `
Every node rejects the matching tokens and those derived from them, and ends their watches and streams.
agentstate token inspect shows the id, the subject and the key of a token.
${CONNECTION_HELP}
Examples:
  $ agentstate token revoke --jti worker-7 --ttl 7d
  $ agentstate token revoke --sub alice
  $ agentstate token revoke --kid prod-2026-01
`;

const help = (example: string): string => `${CONNECTION_HELP}\nExamples:\n  $ agentstate token ${example}\n`;

export function revokeCommand(terminal: Terminal): Command {
  return withTarget(requestCommand('revoke', REVOKE_HELP))
    .description('revoke a token, or all tokens of a subject or a key')
    .option(
      '--ttl <time>',
      'delete the revocation after this time; it must outlast the tokens (default: never)',
    )
    .action(async (options: TargetOptions) => {
      const body = options.ttl === undefined ? {} : { ttl_seconds: durationSeconds(options.ttl, '--ttl') };
      const revocation = (await new AdminClient(options, terminal).send(
        'PUT',
        pathOf(options),
        body,
      )) as Revocation;
      print(terminal, options, revocation, revocationsTable([revocation]));
    });
}

export function unrevokeCommand(terminal: Terminal): Command {
  return withTarget(requestCommand('unrevoke', help('unrevoke --sub alice')))
    .description('delete a revocation; its tokens are valid again')
    .action(async (options: TargetOptions) => {
      await new AdminClient(options, terminal).send('DELETE', pathOf(options));
      print(terminal, options, { deleted: true }, 'Deleted the revocation.\n');
    });
}

export function revocationsCommand(terminal: Terminal): Command {
  return requestCommand('revocations', help('revocations'))
    .description('list the revocations')
    .action(async (options: RequestOptions) => {
      const all = (await new AdminClient(options, terminal).send(
        'GET',
        '/admin/revocations',
      )) as Revocation[];
      print(terminal, options, all, revocationsTable(all));
    });
}

function withTarget(command: Command): Command {
  return rejectRepetitions(
    command
      .option('--jti <id>', 'one token, by its id')
      .option('--sub <subject>', 'all tokens of a subject, including future ones')
      .option('--kid <id>', 'all tokens that a key has signed'),
  );
}

function pathOf(options: TargetOptions): string {
  const [kind, ...others] = KINDS.filter((one) => options[one]);
  if (kind === undefined || others.length > 0)
    throw new UsageError('set exactly one of --jti, --sub and --kid');
  return `/admin/revocations/${kind}/${encodeURIComponent(options[kind] ?? '')}`;
}

function revocationsTable(revocations: readonly Revocation[]): string {
  const rows = revocations.map((one) => [one.kind, one.value, one.revoked_at, one.expires_at ?? 'never']);
  return table([['KIND', 'VALUE', 'REVOKED', 'EXPIRES'], ...rows]);
}
