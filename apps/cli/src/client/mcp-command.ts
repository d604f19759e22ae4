import { rename, rm, writeFile } from 'node:fs/promises';
import { Command, Option } from 'commander';
import { NAMESPACE_PATTERN } from '#contracts';
import { sharedNode } from '../dev/shared-node';
import { readInput } from '../input';
import { oneLine } from '../printable';
import { outAndWait, type Terminal, UsageError } from '../terminal';
import { clientOptionsOf, type ConnectionOptions, withEndpointOptions } from './connection';
import { type EmbeddingsOptions, embeddingsServiceOf, withEmbeddingsOptions } from './embeddings-options';

const HELP = `
An MCP client starts this command, and exchanges messages with it on stdin and stdout. It offers the knowledge graph
tools of @modelcontextprotocol/server-memory, and tools for objects. A node serves the same at /mcp?ns=<namespace>.

Examples:
  $ agentstate mcp --data-dir ~/.agentstate
  $ agentstate mcp --endpoint http://127.0.0.1:8080 --ns agent://memory
  $ agentstate mcp --ns agent://memory --embeddings-url http://127.0.0.1:11434/v1 --embeddings-model nomic-embed-text
  $ agentstate mcp --ns agent://memory --import memory.jsonl
  $ agentstate mcp --ns agent://memory --export memory.jsonl
`;

interface McpOptions extends ConnectionOptions, EmbeddingsOptions {
  readonly ns?: string;
  readonly dataDir?: string;
  readonly maxTokens?: string;
  readonly import?: string;
  readonly export?: string | true;
  readonly addVectors?: true;
}

export function mcpCommand(terminal: Terminal): Command {
  return withEmbeddingsOptions(withEndpointOptions(new Command('mcp')))
    .description('serve a namespace over the Model Context Protocol (stdio)')
    .option('--ns <namespace>', 'namespace that the tools use (default with --data-dir: mcp)')
    .addOption(
      new Option('--data-dir <folder>', 'use the node of this folder, and start it if none runs').conflicts(
        'endpoint',
      ),
    )
    .option('--max-tokens <n>', 'approximate size limit of a result (default: 20000)')
    .option('--import <file>', 'add a memory.jsonl of server-memory to the knowledge graph, and exit')
    .addOption(
      new Option(
        '--export [file]',
        'write the knowledge graph as a memory.jsonl (default: to stdout), and exit',
      ).conflicts('import'),
    )
    .addOption(
      new Option(
        '--add-vectors',
        'embed the objects that have no vector for their text and this model, and exit',
      ).conflicts(['import', 'export']),
    )
    .addHelpText('after', HELP)
    .action(async (options: McpOptions) => {
      const { dataDir, ns = dataDir === undefined ? '' : 'mcp' } = options;
      if (!NAMESPACE_PATTERN.test(ns))
        throw new UsageError('--ns must be a namespace, such as agent://memory');
      const embeddings = embeddingsServiceOf(options, terminal);
      if (options.addVectors && !embeddings)
        throw new UsageError('--add-vectors needs --embeddings-url and --embeddings-model');
      // Loaded on demand, because the other commands do not need it.
      const mcp = await import('#mcp');
      const local = dataDir === undefined ? {} : await sharedNode(dataDir, terminal.environment);
      const target = {
        ns,
        embeddings,
        client: checked(
          '--endpoint or --token',
          () => new mcp.Client({ ...clientOptionsOf(options, terminal), ...local }),
        ),
        resultBytes: checked('--max-tokens', () => mcp.resultBytesOf(options.maxTokens)),
      };
      if (options.export !== undefined)
        return writeLines(mcp.memoryFileLines(target), options.export, terminal);
      const log = (line: string): void => terminal.err(`agentstate: ${line}\n`);
      if (options.import !== undefined) {
        const { entities, relations } = await mcp.importMemoryFile(target, await readInput(options.import));
        terminal.out(`new entities: ${entities}, new relations: ${relations}\n`);
      } else if (!options.addVectors) return mcp.serveOverStdio(target, log);
      if (!embeddings) return;
      const added = await mcp.addVectors(target, embeddings, {
        prefix: options.addVectors ? undefined : mcp.ENTITIES,
        skipped: (id, reason) => log(oneLine(`skipped ${id}: ${reason}`)),
        retrying: (seconds, reason) => log(`${reason}; retrying in ${seconds} s`),
      });
      terminal.out(`new vectors: ${added}\n`);
    });
}

async function writeLines(
  lines: AsyncIterable<string>,
  file: string | true,
  terminal: Terminal,
): Promise<void> {
  if (file === true || file === '-') {
    for await (const line of lines) await outAndWait(terminal, line);
    return;
  }
  // A failed export leaves an existing file as it is.
  const next = `${file}.${process.pid}.part`;
  try {
    await writeFile(next, lines);
    await rename(next, file);
  } finally {
    await rm(next, { force: true });
  }
}

function checked<Value>(option: string, read: () => Value): Value {
  try {
    return read();
  } catch (error) {
    throw new UsageError(`${option}: ${(error as Error).message}`);
  }
}
