import { Command } from 'commander';
import { type Client, NotFoundError, stringifyJson } from '#client';
import { LIMITS } from '#contracts';
import { type ConnectionOptions, withClient, withEndpointOptions } from '../client/connection';
import { isJsonStream, listStreams } from '../client/stream-commands';
import { outAndWait, type Terminal } from '../terminal';
import { Progress } from './progress';

const HELP = `
Writes JSON Lines to stdout: first the objects, then the streams. History, leases and settings are not included. Writes
during the export may or may not be included; to export the objects of one moment, fork the namespace first.

Examples:
  $ agentstate export agent://demo > demo.jsonl
  $ agentstate export agent://demo | agentstate import agent://copy --endpoint https://other.example.com
`;

/** The data of a stream in one line. */
const PART_BYTES = 262_144;

type Write = (line: object) => Promise<void>;

export function exportCommand(terminal: Terminal): Command {
  return withEndpointOptions(new Command('export'))
    .description('write the objects and streams of a namespace as JSON Lines')
    .argument('<namespace>', 'namespace, for example agent://demo')
    .addHelpText('after', HELP)
    .action(async (ns: string, options: ConnectionOptions) => {
      // Lines of data and of progress would mix on one screen.
      const progress = new Progress({
        ...terminal,
        showsProgress: terminal.showsProgress && !terminal.isInteractive,
      });
      const write: Write = (line) => {
        progress.show();
        return outAndWait(terminal, `${stringifyJson(line)}\n`);
      };
      await withClient(options, terminal, async (client) => {
        for await (const object of client.list(ns, { pageSize: LIMITS.pageRows })) {
          await write(object);
          progress.objects++;
        }
        for await (const { id } of listStreams(client, ns))
          await exportStream({ client, ns, id, nowMs: terminal.nowMs() }, write, progress);
      }).finally(() => progress.clear());
      terminal.err(`exported ${progress.toString()}\n`);
    });
}

async function exportStream(
  {
    client,
    ns,
    id,
    nowMs,
  }: { readonly client: Client; readonly ns: string; readonly id: string; readonly nowMs: number },
  write: Write,
  progress: Progress,
): Promise<void> {
  const stream = client.stream(ns, id);
  const info = await stream.head().catch((error: unknown) => {
    // It has expired or was deleted after it was listed.
    if (!(error instanceof NotFoundError)) throw error;
  });
  if (info === undefined) return;
  await write({
    stream: id,
    content_type: info.contentType,
    ttl_seconds: info.ttlSeconds,
    // This read restarts a sliding time. An import after its end skips the stream, like the objects that refer to it.
    expires_at:
      info.ttlSeconds === undefined
        ? info.expiresAt
        : new Date(nowMs + info.ttlSeconds * 1_000).toISOString(),
  });
  if (isJsonStream(info.contentType)) {
    let messages: unknown[] = [];
    let bytes = 0;
    for await (const message of stream.read({ live: false })) {
      const size = Buffer.byteLength(stringifyJson(message));
      messages.push(message);
      progress.streamBytes += size;
      if ((bytes += size) < PART_BYTES) continue;
      await write({ stream: id, messages });
      [messages, bytes] = [[], 0];
    }
    if (messages.length > 0) await write({ stream: id, messages });
  } else {
    for await (const page of stream.readBytes('-1')) {
      progress.streamBytes += page.length;
      for (let at = 0; at < page.length; at += PART_BYTES)
        await write({
          stream: id,
          base64: Buffer.from(page.subarray(at, at + PART_BYTES)).toString('base64'),
        });
    }
  }
  await write({ stream: id, closed: info.closed });
  progress.streams++;
}
