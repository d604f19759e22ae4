import { Command } from 'commander';
import { greeting, isFurtherShard, READABLE_LOG } from './dev/greeting';
import type { Terminal } from './terminal';

const HELP = `
Environment variables configure the node. The most common ones:
  DEV_MODE=true           no tokens, loopback only; for development
  CAP_KEY_ACTIVE          signing key of the tokens: base64 of at least 32 random bytes
  CAP_KEY_ACTIVE_ID       id of that key in the token header (kid)
  DATA_DIR                data folder (default ./data)
  HTTP_HOST, HTTP_PORT    address of the API (default 0.0.0.0:8080, with DEV_MODE 127.0.0.1:8080; port 0 picks a free one)
  SHARDS                  engine processes, to use several cores (default 1, or by the CPU limit of a container)
  ADMIN_PORT              port for health, metrics and administration (default 9090)
  TLS_CERT_PATH, TLS_KEY_PATH  HTTPS on both ports; TLS_CLIENT_CA_PATH also requires client certificates.
                          The node reloads changed files without a restart
  LOG_LEVEL               debug, info, warn or error (default info)

The node logs one JSON object per line to stdout. SIGTERM or Ctrl-C stops it cleanly. SIGUSR2 prepares a stop: the node
transfers its leaderships and /ready returns 503, while it still serves requests.

Examples:
  $ DEV_MODE=true agentstate serve
  $ CAP_KEY_ACTIVE_ID=key-1 CAP_KEY_ACTIVE="$(openssl rand -base64 32)" DATA_DIR=/var/lib/agentstate agentstate serve
`;

export function serveCommand(terminal: Terminal): Command {
  return new Command('serve')
    .description('run a node in the foreground, configured by environment variables')
    .option('--readable', 'print a greeting, and log text to stderr instead of JSON to stdout')
    .addHelpText('after', HELP)
    .action(async ({ readable }: { readonly readable?: true }) => {
      // Loaded on demand, because the other commands do not need the server.
      const { run } = await import('../../server/src/run.js');
      const { environment } = terminal;
      const node = await run(readable ? { ...environment, ...READABLE_LOG } : environment);
      if (readable && node && !isFurtherShard(environment)) terminal.out(greeting(node));
    });
}
