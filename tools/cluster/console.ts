import { readFileSync } from 'node:fs';
import type { Cluster, Print } from './cluster';
import type { ClusterNode } from './settings';

const COLORS = ['36', '33', '35'];

/** Returns a function that prints lines with the name of their node, in color on a terminal. */
export function printerFor(output: NodeJS.WriteStream, nodes: readonly ClusterNode[]): Print {
  const useColor = output.isTTY && !process.env['NO_COLOR'];
  return (text, node) => {
    if (node === undefined) return void output.write(`${text}\n`);
    const name = `${node.name} |`;
    const color = COLORS[nodes.indexOf(node) % COLORS.length];
    output.write(`${useColor ? `\u001b[${color}m${name}\u001b[0m` : name} ${text}\n`);
  };
}

/** The introduction: addresses of the nodes, and commands to try. */
export function introduction(
  nodes: readonly ClusterNode[],
  cluster: Cluster,
  { interactive, nats }: { readonly interactive: boolean; readonly nats: string },
): string {
  const [first, second] = nodes;
  if (first === undefined || second === undefined) throw new Error('a cluster needs at least two nodes');
  const objects = (node: ClusterNode): string =>
    `http://127.0.0.1:${node.httpPort}/v1/agent%3A%2F%2Fdemo/objects/task-1`;
  return `AgentState: three nodes in three regions, reachable from this machine only. ${nats}

${nodes
  .map(
    (node) =>
      `  ${node.name}  ${node.region.padEnd(14)}  http://127.0.0.1:${node.httpPort}  pid ${cluster.pidOf(node) ?? '-'}`,
  )
  .join('\n')}

The console: http://127.0.0.1:${first.httpPort}/ui

In a second terminal, write to one node, read from another and show the cluster:

  curl -X PUT ${objects(first)} -H 'content-type: application/json' -d '{"body":{"status":"running"}}'
  curl ${objects(second)}
  bin/agentstate cluster status --endpoint http://127.0.0.1:${first.httpPort}

${interactive ? 'Type 1, 2 or 3 and Enter to kill that node, and again to restart it. ' : 'Kill a node (kill -9 <pid>): the others continue. '}Ctrl-C stops all nodes.
`;
}

/** Reads node numbers from the terminal. Each kills its node or restarts it. */
export function readCommands(
  input: NodeJS.ReadStream,
  nodes: readonly ClusterNode[],
  cluster: Cluster,
  print: Print,
): void {
  input.setEncoding('utf8');
  input.on('data', (text: string) => {
    for (const word of text.split(/\s+/).filter(Boolean)) {
      const node = nodes[Number(word) - 1];
      if (node === undefined) print(`Type 1 to ${nodes.length} and Enter, or Ctrl-C.`);
      else cluster.toggle(node);
    }
  });
}

/**
 * Returns whether this program can read from the terminal. The kernel stops a background process that tries to. On
 * systems without `/proc`, assumes that the process runs in the foreground.
 */
export function isInteractive(input: NodeJS.ReadStream): boolean {
  if (!input.isTTY) return false;
  try {
    // After the name in parentheses: state, parent, process group, session, terminal, the terminal's group (proc(5)).
    const fields = readFileSync('/proc/self/stat', 'utf8')
      .replace(/^.*\) /s, '')
      .split(' ');
    return fields[2] === fields[5];
  } catch {
    return true;
  }
}
