import { Command } from 'commander';
import type { GrantJson } from '#tokens';
import { AdminClient } from '../cluster/admin-client';
import { CONNECTION_HELP, print, requestCommand, type RequestOptions } from '../cluster/request-command';
import { table } from '../cluster/table';
import { type Terminal, UsageError } from '../terminal';
import { commaList, namespaces, operations } from './capability';

interface Role {
  readonly name: string;
  readonly grants: readonly GrantJson[];
}

const SET_HELP = `
A grant has the form <namespaces>=<operations>, optionally followed by @<regions>. Commas separate the entries of each list.
The grants replace those of an existing role. The change applies to all tokens that name the role.
${CONNECTION_HELP}
Examples:
  $ agentstate roles set reader --grant 'agent://team/*=GET,WATCH'
  $ agentstate roles set worker --grant agent://plans=GET --grant agent://tasks=PUT,GET,LEASE@eu-west-1
  $ agentstate roles set operator --grant admin://global=ADMIN
`;

const help = (example: string): string => `${CONNECTION_HELP}\nExamples:\n  $ agentstate roles ${example}\n`;
const pathOf = (name: string): string => `/admin/roles/${encodeURIComponent(name)}`;

export function rolesCommand(terminal: Terminal): Command {
  const show = async (
    options: RequestOptions,
    method: string,
    path: string,
    body?: object,
  ): Promise<void> => {
    const response = (await new AdminClient(options, terminal).send(method, path, body)) as Role | Role[];
    print(terminal, options, response, rolesTable([response].flat()));
  };
  return new Command('roles')
    .description('show and change named sets of permissions')
    .addCommand(
      requestCommand('list', help('list'))
        .description('list the roles')
        .action((options: RequestOptions) => show(options, 'GET', '/admin/roles')),
    )
    .addCommand(
      requestCommand('get', help('get reader'))
        .description('show a role')
        .argument('<name>', 'name of the role')
        .action((name: string, options: RequestOptions) => show(options, 'GET', pathOf(name))),
    )
    .addCommand(
      requestCommand('set', SET_HELP)
        .description('create or replace a role')
        .argument('<name>', 'name of the role')
        .requiredOption(
          '--grant <grant>',
          'namespaces and their operations; repeatable',
          (text, before: GrantJson[] = []) => [...before, parseGrant(text)],
        )
        .action((name: string, options: RequestOptions & { readonly grant: GrantJson[] }) =>
          show(options, 'PUT', pathOf(name), { grants: options.grant }),
        ),
    )
    .addCommand(
      requestCommand('delete', help('delete reader'))
        .description('delete a role; its tokens lose its permissions')
        .argument('<name>', 'name of the role')
        .action(async (name: string, options: RequestOptions) => {
          await new AdminClient(options, terminal).send('DELETE', pathOf(name));
          print(terminal, options, { name, deleted: true }, `Deleted the role ${name}.\n`);
        }),
    );
}

function parseGrant(text: string): GrantJson {
  const [, ns, ops, regions] = /^([^=]+)=([^@]+)(?:@(.+))?$/.exec(text) ?? [];
  if (ns === undefined || ops === undefined)
    throw new UsageError(
      `--grant: ${JSON.stringify(text)} is not a grant. Example: --grant agent://demo=GET,WATCH`,
    );
  return {
    ns: [namespaces(ns, '--grant')].flat(),
    ops: operations(ops, '--grant'),
    regions: regions === undefined ? undefined : commaList(regions, '--grant'),
  };
}

function rolesTable(roles: readonly Role[]): string {
  const rows = roles.flatMap(({ name, grants }) =>
    grants.length === 0
      ? [[name]]
      : grants.map(({ ns, ops, regions }) => [name, ns.join(), ops.join(), regions?.join() ?? 'any']),
  );
  return table([['ROLE', 'NAMESPACES', 'OPERATIONS', 'REGIONS'], ...rows]);
}
