import { once } from 'node:events';
import { Command } from 'commander';
import { type Client, NotFoundError, Pages, type Stream, stringifyJson } from '#client';
import { describeBytes, LIMITS } from '#contracts';
import { readInputBytes, readInputChunks } from '../input';
import { outAndWait, type Terminal, UsageError } from '../terminal';
import { readRecords } from '../transfer/records';
import {
  type ConnectionOptions,
  forPeople,
  withClient,
  withConnectionOptions,
  withEndpointOptions,
} from './connection';
import { printJson, printTable } from './printing';
import { jsonOf } from './values';

const LIST_HELP = `
Examples:
  $ agentstate streams list agent://demo --prefix answer-
`;
const READ_HELP = `
Prints a JSON stream as one message per line. In text, control characters are escaped unless --raw is given. Other
streams are written as bytes, and only to a file or a pipe.

Examples:
  $ agentstate streams read agent://demo answer-1 --follow
  $ agentstate streams read agent://demo photo > photo.jpg
`;
const APPEND_HELP = `
Creates the stream if it doesn't exist. Without data, it appends standard input as it arrives; for a JSON stream, that is
JSON Lines or an array of messages.

Examples:
  $ agentstate streams append agent://demo answer-1 'Hello'
  $ agentstate streams append agent://demo photo --content-type image/jpeg --close < photo.jpg
`;

interface ListedStream {
  readonly id: string;
  readonly content_type: string;
  readonly bytes: number;
  readonly closed: boolean;
}

export const isJsonStream = (contentType: string): boolean => /^application\/json\s*(;|$)/i.test(contentType);

export function listStreams(client: Client, ns: string, prefix = ''): Pages<ListedStream> {
  return new Pages(
    async (limit, cursor) => {
      const search = new URLSearchParams({
        limit: `${limit}`,
        ...(prefix && { prefix }),
        ...(cursor && { cursor }),
      });
      const { json, headers } = await client.request(
        'GET',
        `/v1/${encodeURIComponent(ns)}/streams?${search.toString()}`,
      );
      return { items: json as ListedStream[], nextCursor: headers.get('x-next-cursor') ?? undefined };
    },
    { pageSize: LIMITS.pageRows },
  );
}

export function streamsCommand(terminal: Terminal): Command {
  return new Command('streams')
    .description('list, read and append to streams')
    .addCommand(listCommand(terminal))
    .addCommand(readCommand(terminal))
    .addCommand(appendCommand(terminal));
}

const inNamespace = (name: string, description: string, help: string): Command =>
  new Command(name)
    .description(description)
    .argument('<namespace>', 'namespace, for example agent://demo')
    .addHelpText('after', help);

function listCommand(terminal: Terminal): Command {
  return withConnectionOptions(inNamespace('list', 'list the streams of a namespace', LIST_HELP))
    .option('--prefix <text>', 'only ids with this prefix')
    .action(async (ns: string, options: ConnectionOptions & { readonly prefix?: string }) => {
      const all = await withClient(options, terminal, (client) =>
        listStreams(client, ns, options.prefix).all(),
      );
      if (!forPeople(options, terminal)) return all.forEach((one) => printJson(terminal, one));
      if (all.length === 0) return terminal.err('no streams found\n');
      const rows = all.map((one) => [
        one.id,
        one.content_type,
        describeBytes(one.bytes),
        one.closed ? 'closed' : 'open',
      ]);
      printTable(terminal, ['ID', 'TYPE', 'SIZE', 'STATE'], rows);
    });
}

function readCommand(terminal: Terminal): Command {
  return withEndpointOptions(inNamespace('read', 'print the content of a stream', READ_HELP))
    .argument('<id>', 'id of the stream')
    .option('--follow', 'wait for more until the stream is closed')
    .option('--raw', 'write text exactly as it is stored')
    .action(
      (
        ns: string,
        id: string,
        options: ConnectionOptions & { readonly follow?: true; readonly raw?: true },
      ) =>
        withClient(options, terminal, async (client) => {
          const stream = client.stream(ns, id);
          const { contentType } = await stream.head();
          const isJson = isJsonStream(contentType);
          const isExact = !isJson && (options.raw === true || !/^text\//i.test(contentType));
          if (isExact && terminal.isInteractive)
            throw new UsageError(
              'the bytes of a stream could control the terminal. Redirect them into a file.',
            );
          const chunks =
            isExact && !options.follow
              ? stream.readBytes('-1')
              : stream.read({ live: options.follow === true });
          for await (const chunk of chunks) {
            if (!isExact)
              await outAndWait(terminal, isJson ? `${stringifyJson(chunk)}\n` : (chunk as string));
            else if (!process.stdout.write(chunk as Uint8Array)) await once(process.stdout, 'drain');
          }
        }),
    );
}

interface AppendOptions extends ConnectionOptions {
  readonly contentType: string;
  readonly close?: true;
}

function appendCommand(terminal: Terminal): Command {
  return withEndpointOptions(inNamespace('append', 'append to a stream', APPEND_HELP))
    .argument('<id>', 'id of the stream')
    .argument('[data]', 'text, or one JSON message (default: standard input)')
    .option('--content-type <type>', 'type of a new stream', 'text/plain')
    .option('--close', 'close the stream afterwards')
    .action((ns: string, id: string, data: string | undefined, options: AppendOptions) =>
      withClient(options, terminal, async (client) => {
        const stream = client.stream(ns, id);
        const isJson = isJsonStream(await typeOf(stream, options));
        if (data === undefined || data === '-')
          await stream.appendAll(isJson ? inputMessages() : readInputBytes('-'));
        else if (data !== '') await stream.append(isJson ? jsonOf(data, 'the message') : Buffer.from(data));
        if (options.close) await stream.close();
      }),
    );
}

/** Returns the content type of a stream, after creating it if necessary. */
async function typeOf(stream: Stream, { contentType }: AppendOptions): Promise<string> {
  try {
    return (await stream.head()).contentType;
  } catch (error) {
    if (!(error instanceof NotFoundError)) throw error;
    await stream.create({ contentType });
    return contentType;
  }
}

async function* inputMessages(): AsyncGenerator<unknown> {
  for await (const { value } of readRecords(readInputChunks('-'))) yield value;
}
