import { Command } from 'commander';
import type { Client, Deletion, Filter, MergePatch, Patch, WriteOptions } from '#client';
import { durationSeconds } from '../token/duration';
import { CommandFailure, type Terminal, UsageError } from '../terminal';
import { withConnectionOptions, type ConnectionOptions, forPeople, withClient } from './connection';
import { filterOf, filtering, type FilterOptions } from './list-commands';
import { printJson, printObject } from './printing';
import {
  bodyOf,
  collected,
  tagsOf,
  wholeNumber,
  momentOf,
  type MomentOptions,
  withMomentOptions,
} from './values';

interface Conditions extends ConnectionOptions {
  readonly ifMatch?: string;
  readonly create?: true;
}
interface PutOptions extends Conditions {
  readonly file?: string;
  readonly type?: string;
  readonly tag?: readonly string[];
  readonly ttl?: string;
}

interface DeleteOptions extends Conditions, FilterOptions {
  readonly all?: true;
  readonly yes?: true;
}

const GET_HELP = `
Examples:
  $ agentstate get agent://demo task-1
  $ agentstate get agent://demo task-1 --at-seq 12
  $ agentstate get agent://demo task-1 --at 2026-11-23T09:00:00Z --output json
`;
const PUT_HELP = `
An existing object with the same id is replaced completely. The body is any JSON value, read from an argument, a file or
standard input.

Examples:
  $ agentstate put agent://demo task-1 '{"status":"running"}' --type task --tag priority=high
  $ agentstate put agent://demo task-1 --file task.json --ttl 1h
  $ echo '{"status":"open"}' | agentstate put agent://demo task-2 --create
  $ agentstate put agent://demo task-1 '{"status":"done"}' --if-match 12
`;
const PATCH_HELP = `
A JSON object is a merge patch (RFC 7396) of type, body, tags, ttl_seconds, not_before and attempts; null removes a
value. A JSON array is a JSON Patch (RFC 6902).

Examples:
  $ agentstate patch agent://demo task-1 '{"body":{"status":"done"},"tags":{"priority":null}}'
  $ agentstate patch agent://demo task-1 '[{"op":"replace","path":"/body/status","value":"done"}]' --if-match 12
`;
const DELETE_HELP = `
Deletes the object with this id, all objects that match every given condition, or with --all the whole namespace. Deleted
objects stay readable in their history until its retention ends.

Examples:
  $ agentstate delete agent://demo task-1
  $ agentstate delete agent://demo task-1 --if-match 12
  $ agentstate delete agent://demo --prefix threads/7/
  $ agentstate delete agent://demo --tag status=done --type task
  $ agentstate delete agent://demo --all
`;

export function getCommand(terminal: Terminal): Command {
  return withMomentOptions(
    withConnectionOptions(object('get', 'print the current or a past version of an object')),
  )
    .addHelpText('after', GET_HELP)
    .action(async (ns: string, id: string, options: ConnectionOptions & MomentOptions) => {
      const moment = momentOf(options);
      print(terminal, options, await withClient(options, terminal, (client) => client.get(ns, id, moment)));
    });
}

export function putCommand(terminal: Terminal): Command {
  return conditional(object('put', 'create or replace an object'))
    .argument('[body]', 'JSON value; read from standard input if omitted or -')
    .option('--file <path>', 'read the body from a file')
    .option('--type <type>', 'type of the object')
    .option('--tag <name=value>', 'a tag; repeatable', collected)
    .option('--ttl <time>', 'time to live: 3600, 90s, 30m, 12h or 7d')
    .addHelpText('after', PUT_HELP)
    .action(async (ns: string, id: string, argument: string | undefined, options: PutOptions) => {
      const tags = tagsOf(options.tag);
      const put = {
        id,
        body: await bodyOf(argument, options.file),
        ...(options.type !== undefined && { type: options.type }),
        ...(tags && { tags }),
        ...(options.ttl !== undefined && { ttl_seconds: durationSeconds(options.ttl, '--ttl') }),
      };
      const conditions = conditionsOf(options);
      print(
        terminal,
        options,
        await withClient(options, terminal, (client) => client.put(ns, put, conditions)),
      );
    });
}

export function patchCommand(terminal: Terminal): Command {
  return conditional(object('patch', 'change parts of an object'))
    .argument('[patch]', 'JSON object or array; read from standard input if omitted or -')
    .option('--file <path>', 'read the patch from a file')
    .addHelpText('after', PATCH_HELP)
    .action(
      async (
        ns: string,
        id: string,
        argument: string | undefined,
        options: Conditions & { readonly file?: string },
      ) => {
        const patch = await bodyOf(argument, options.file);
        if (typeof patch !== 'object' || patch === null) {
          throw new UsageError('the patch must be a JSON object (merge patch) or a JSON array (JSON Patch)');
        }
        const conditions = conditionsOf(options);
        const work = withClient(options, terminal, (client) =>
          client.patch(ns, id, patch as MergePatch | Patch, conditions),
        );
        print(terminal, options, await work);
      },
    );
}

export function deleteCommand(terminal: Terminal): Command {
  const command = new Command('delete')
    .description('delete objects')
    .argument('<namespace>', 'namespace, for example agent://demo')
    .argument('[id]', 'id of the object');
  return filtering(withConnectionOptions(command))
    .option('--prefix <text>', 'only ids with this prefix')
    .option('--all', 'all objects and streams of the namespace; asks first on a terminal')
    .option('--yes', 'do not ask')
    .option('--if-match <n>', 'only if this is the current version')
    .addHelpText('after', DELETE_HELP)
    .action(async (ns: string, id: string | undefined, options: DeleteOptions) => {
      const filter = filterOf(options);
      const hasFilter = Object.keys(filter).length > 0;
      if ([id !== undefined, hasFilter, options.all === true].filter(Boolean).length !== 1)
        throw new UsageError('give either an id, or conditions such as --prefix, or --all');
      const conditions = conditionsOf(options);
      if (id === undefined) {
        if (options.ifMatch !== undefined) throw new UsageError('--if-match requires an id');
        if (options.all && !options.yes) await confirmDeletion(terminal, ns);
        const deleted = await withClient(options, terminal, (client) =>
          hasFilter ? deleteMatching(client, ns, filter) : client.deleteAll(ns),
        );
        return print(terminal, options, deleted);
      }
      const { commit_seq: seq } = await withClient(options, terminal, (client) =>
        client.delete(ns, id, conditions),
      );
      print(terminal, options, { deleted: true, id, commit_seq: seq });
    });
}

async function confirmDeletion({ person }: Terminal, ns: string): Promise<void> {
  const reply = await person?.ask(`Delete all objects and streams of ${ns}? [y/N] `);
  if (reply !== undefined && !/^y(es)?$/i.test(reply.trim())) throw new CommandFailure('nothing was deleted');
}

/** Repeats the deletion until no object matches. */
async function deleteMatching(client: Client, ns: string, filter: Filter): Promise<Deletion> {
  let deleted = 0;
  for (;;) {
    const part = await client.deleteMatching(ns, filter);
    deleted += part.deleted;
    if (!part.more) return { ...part, deleted };
  }
}

function object(name: string, description: string): Command {
  return new Command(name)
    .description(description)
    .argument('<namespace>', 'namespace, for example agent://demo')
    .argument('<id>', 'id of the object');
}

function conditional(command: Command): Command {
  return withConnectionOptions(command)
    .option('--if-match <n>', 'only if this is the current version')
    .option('--create', 'only if the object does not exist');
}

function conditionsOf({ ifMatch, create }: Conditions): WriteOptions {
  if (ifMatch !== undefined && create) throw new UsageError('--if-match and --create cannot be combined');
  return {
    ...(ifMatch !== undefined && { ifMatch: wholeNumber(ifMatch, '--if-match') }),
    ...(create && { ifNoneMatch: '*' as const }),
  };
}

function print(terminal: Terminal, options: ConnectionOptions, value: object): void {
  if (forPeople(options, terminal)) printObject(terminal, value);
  else printJson(terminal, value);
}
