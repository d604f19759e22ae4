import { randomBytes } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { Command } from 'commander';
import { createSigner } from 'fast-jwt';
import { OPERATIONS } from '#tokens';
import { CommandFailure, type Terminal } from '../terminal';
import { joined, namespaces } from '../token/capability';
import { describeSeconds, durationSeconds } from '../token/duration';
import { mintingKey, type SigningKey } from '../token/signing-keys';
import { localCertificate } from './local-certificate';

/** Those of the documents' examples, of the adapters, and of MCP and Durable Streams clients. */
const DEFAULT_NAMESPACES = [
  'agent://*',
  ...['langgraph', 'langgraph-store', 'openai-agents', 'claude-agent-sdk', 'ai-sdk'],
  ...['a2a', 'google-adk', 'google-adk-memory', 'pydantic-ai'],
  ...['mcp', 'streams'],
];

const HELP = `
Only the token is printed to stdout. It grants all operations except ADMIN in these namespaces:
  ${DEFAULT_NAMESPACES.join(', ')}
An existing key or certificate is never replaced, so running the command again prints another token for the same key.

Examples:
  $ export AGENTSTATE_TOKEN="$(agentstate protect)"
  $ CAP_KEY_ACTIVE_FILE=agentstate.key agentstate serve
  $ agentstate protect --key-file ~/.agentstate.key --ns my-app --ttl 12h --tls
`;

interface ProtectOptions {
  readonly keyFile: string;
  readonly ns?: string;
  readonly ttl: string;
  readonly admin?: true;
  readonly tls?: true;
}

export function protectCommand(terminal: Terminal): Command {
  return new Command('protect')
    .description('write a signing key into a file, and print a first token')
    .option('--key-file <path>', 'file of the key', 'agentstate.key')
    .option('--ns <namespaces>', 'further namespaces, comma-separated; a trailing * matches a prefix', joined)
    .option('--ttl <time>', 'validity of the token', '30d')
    .option('--admin', 'also grant administration, such as changing the settings of namespaces')
    .option('--tls', 'also write a certificate for localhost next to the key (needs openssl)')
    .addHelpText('after', HELP)
    .action((options: ProtectOptions) => protect(options, terminal));
}

function protect(options: ProtectOptions, terminal: Terminal): void {
  const seconds = durationSeconds(options.ttl, '--ttl');
  const ns = [
    ...DEFAULT_NAMESPACES,
    ...(options.ns === undefined ? [] : [namespaces(options.ns)].flat()),
    ...(options.admin ? ['admin://global'] : []),
  ];
  const file = resolve(options.keyFile);
  const isNew = writeKey(file);
  const { kid, secret } = readKey(file, terminal.environment);
  const tls = options.tls && localCertificate(dirname(file));
  const { CAP_ISSUER: iss, CAP_AUDIENCE: aud, CAP_KEY_ACTIVE: otherKey } = terminal.environment;
  const iat = Math.floor(terminal.nowMs() / 1_000);
  const ops = OPERATIONS.filter((operation) => options.admin ?? operation !== 'ADMIN');
  const claims = { ns, ops, iat, exp: iat + seconds, ...(iss && { iss }), ...(aud && { aud }) };
  const variables = {
    ...(otherKey && { CAP_KEY_ACTIVE: '' }),
    CAP_KEY_ACTIVE_FILE: file,
    ...(tls && { TLS_CERT_PATH: tls.certificate, TLS_KEY_PATH: tls.key }),
  };
  const lines = [
    `${isNew ? 'Wrote a new key to' : 'Kept the key in'} ${file}. Keep it secret, and out of version control.`,
    'Start the node with it:',
    `  ${assignments(variables)} agentstate serve`,
    ...(tls
      ? [
          'Clients use https://localhost:8080, and trust the certificate with:',
          `  ${assignments({ NODE_EXTRA_CA_CERTS: tls.certificate, SSL_CERT_FILE: tls.certificate })}`,
        ]
      : []),
    `Set the token as AGENTSTATE_TOKEN for clients. It is valid for ${describeSeconds(seconds)} in: ${ns.join(', ')}`,
  ];
  terminal.err(`${lines.join('\n')}\n`);
  terminal.out(`${createSigner({ algorithm: 'HS256', key: secret, kid })(claims)}\n`);
}

/** Returns false if the file exists. */
function writeKey(file: string): boolean {
  try {
    mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
    writeFileSync(file, `${randomBytes(32).toString('base64')}\n`, { flag: 'wx', mode: 0o600, flush: true });
    return true;
  } catch (error) {
    const { code, syscall } = error as NodeJS.ErrnoException;
    if (code === 'EEXIST' && syscall === 'open') return false;
    throw new CommandFailure(`cannot write ${file} (${code}). Choose another file with --key-file.`);
  }
}

function readKey(file: string, environment: NodeJS.ProcessEnv): SigningKey {
  try {
    const { CAP_KEY_ACTIVE_ID, CAP_KEY_ACTIVE_ID_FILE } = environment;
    return mintingKey({}, { CAP_KEY_ACTIVE_FILE: file, CAP_KEY_ACTIVE_ID, CAP_KEY_ACTIVE_ID_FILE });
  } catch {
    throw new CommandFailure(
      `${file} exists, but is not a readable key (base64 of at least 32 bytes). Choose another file with --key-file.`,
    );
  }
}

const assignments = (variables: Readonly<Record<string, string>>): string =>
  Object.entries(variables)
    .map(
      ([name, value]) =>
        `${name}=${/^[\w./-]*$/.test(value) ? value : `'${value.replaceAll("'", "'\\''")}'`}`,
    )
    .join(' ');
