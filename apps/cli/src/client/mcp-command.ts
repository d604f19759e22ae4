import { rename, rm, writeFile } from 'node:fs/promises';
import { Command, Option } from 'commander';
import { NAMESPACE_PATTERN } from '#contracts';
import { sharedNode } from '../dev/shared-node';
import { readInput } from '../input';
import { outAndWait, type Terminal, UsageError } from '../terminal';
import { clientOptionsOf, type ConnectionOptions, withEndpointOptions } from './connection';

const HELP = `
An MCP client starts this command, and exchanges messages with it on stdin and stdout. It offers the knowledge graph
tools of @modelcontextprotocol/server-memory, and tools for objects. A node serves the same at /mcp?ns=<namespace>.

Examples:
  $ agentstate mcp --data-dir ~/.agentstate
  $ agentstate mcp --endpoint http://127.0.0.1:8080 --ns agent://memory
  $ agentstate mcp --ns agent://memory --import memory.jsonl
  $ agentstate mcp --ns agent://memory --export memory.jsonl
`;

interface McpOptions extends ConnectionOptions {
  readonly ns?: string;
  readonly dataDir?: string;
  readonly maxTokens?: string;
  readonly import?: string;
  readonly export?: string | true;
}

export function mcpCommand(terminal: Terminal): Command {
  return withEndpointOptions(new Command('mcp'))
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
    .addHelpText('after', HELP)
    .action(async (options: McpOptions) => {
      const { dataDir, ns = dataDir === undefined ? '' : 'mcp' } = options;
      if (!NAMESPACE_PATTERN.test(ns))
        throw new UsageError('--ns must be a namespace, such as agent://memory');
      // Loaded on demand, because the other commands do not need it.
      const mcp = await import('#mcp');
      const local = dataDir === undefined ? {} : await sharedNode(dataDir, terminal.environment);
      const target = {
        ns,
        client: checked(
          '--endpoint or --token',
          () => new mcp.Client({ ...clientOptionsOf(options, terminal), ...local }),
        ),
        resultBytes: checked('--max-tokens', () => mcp.resultBytesOf(options.maxTokens)),
      };
      if (options.export !== undefined)
        return writeLines(mcp.memoryFileLines(target), options.export, terminal);
      if (options.import === undefined)
        return mcp.serveOverStdio(target, (line) => terminal.err(`agentstate: ${line}\n`));
      const { entities, relations } = await mcp.importMemoryFile(target, await readInput(options.import));
      terminal.out(`new entities: ${entities}, new relations: ${relations}\n`);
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
