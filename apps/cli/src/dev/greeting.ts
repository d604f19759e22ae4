import { resolve } from 'node:path';
import type { run } from '../../../server/src/run';

export type RunningNode = NonNullable<Awaited<ReturnType<typeof run>>>;

/** Makes a node log text to stderr, instead of JSON to stdout. */
export const READABLE_LOG = { AGENTSTATE_READABLE_LOG: 'true' } as const;

/** Whether this process is a further shard of a node. The first shard starts them with its own arguments. */
export const isFurtherShard = (environment: NodeJS.ProcessEnv): boolean => 'AGENTSTATE_SHARD' in environment;

/** The address of the API for a client on this machine. */
export function urlOf({ config, httpPort }: RunningNode): string {
  const host = ['0.0.0.0', '::'].includes(config.httpHost) ? '127.0.0.1' : config.httpHost;
  return `${config.tls ? 'https' : 'http'}://${host.includes(':') ? `[${host}]` : host}:${httpPort}`;
}

export function greeting(node: RunningNode, isTemporary = false): string {
  const url = urlOf(node);
  const { dataDir, isOpen } = node.config;
  return `
AgentState is running. Ctrl-C stops it.

  Console  ${url}/ui/
  API      ${url}
  Data     ${resolve(dataDir)}${isTemporary ? ' (deleted at the end)' : ''}
  Access   ${isOpen ? 'open, without tokens. "agentstate protect" adds them.' : 'with a token'}

`;
}
