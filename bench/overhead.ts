import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import os from 'node:os';
import path from 'node:path';
import { createSigner } from 'fast-jwt';
import type { Program } from '../tools/launcher/program';
import { ServerProcess } from '../tools/launcher/server-process';
import { cpuMsOf } from '../tools/launcher/usage';
import { loadWhile } from './connection-load';
import { CONNECTIONS, forEachKey, type LoadRequest, putObject } from './workload';

/** Nodes take short turns, so that changes in the speed of the machine affect all of them alike. */
const TURNS = 30;
const TURN_PUTS = 1_000;
const WARM_UP_PUTS = 40_000;

interface Variant {
  readonly name: string;
  readonly environment?: NodeJS.ProcessEnv;
  readonly program?: string;
  readonly token?: string;
}

/** Compares the CPU time of a put with optional features, and with the `bin/agentstate` that `BASELINE` names. */
export async function overheadBench({
  rounds,
  print,
}: {
  readonly rounds: number;
  readonly print: (line: string) => void;
}): Promise<void> {
  const { publicKey, privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  const keys = JSON.stringify({ keys: [{ ...publicKey.export({ format: 'jwk' }), kid: 'bench' }] });
  let exports = 0;
  // Both the identity provider and the collector.
  const services = createServer((request, response) => {
    if (request.url === '/v1/traces') exports += 1;
    request.resume().on('end', () => response.end(request.method === 'GET' ? keys : ''));
  });
  await once(services.listen(0, '127.0.0.1'), 'listening');
  try {
    const url = `http://127.0.0.1:${(services.address() as AddressInfo).port}`;
    const variants = variantsOf(url, privateKey.export({ type: 'pkcs8', format: 'pem' }));
    for (let round = 1; round <= rounds; round++) {
      const micros = await measure(variants);
      const parts = micros.map(
        (value, at) =>
          `${variants[at]?.name} ${value.toFixed(1)} µs (${(value / (micros[0] ?? NaN)).toFixed(3)})`,
      );
      print(`CPU per PUT: ${parts.join(', ')}`);
    }
    if (exports === 0) throw new Error('no spans were exported');
  } finally {
    services.close();
  }
}

function variantsOf(url: string, key: string | Buffer): readonly Variant[] {
  const program = process.env['BASELINE'];
  const sign = createSigner({ key, algorithm: 'RS256', kid: 'bench', expiresIn: 3_600_000 });
  const issuer = {
    issuer: url,
    jwks_uri: url,
    audience: 'agentstate',
    rules: [{ ns: ['*'], ops: ['PUT', 'GET'] }],
  };
  return [
    ...(program ? [{ name: 'baseline', program }] : []),
    { name: 'all off' },
    {
      name: 'OIDC and 1% traces',
      token: sign({ iss: url, aud: 'agentstate', sub: 'bench' }),
      environment: {
        OIDC_ISSUERS: JSON.stringify([issuer]),
        OTEL_EXPORTER_OTLP_ENDPOINT: url,
        OTEL_TRACES_SAMPLER: 'parentbased_traceidratio',
        OTEL_TRACES_SAMPLER_ARG: '0.01',
      },
    },
  ];
}

/** Starts a new node for each variant, and returns their CPU time per put in microseconds. */
async function measure(variants: readonly Variant[]): Promise<readonly number[]> {
  const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-bench-'));
  const nodes: { readonly server: Program; readonly requests: readonly LoadRequest[] }[] = [];
  const load = ({ server: { port }, requests }: (typeof nodes)[number], puts: number): Promise<unknown> =>
    loadWhile({ port, requests, connections: CONNECTIONS }, () => puts-- > CONNECTIONS);
  try {
    for (const [at, { environment, program, token }] of variants.entries()) {
      const server = await ServerProcess.start({
        dataDir: path.join(folder, `${at}`),
        environment,
        command: program === undefined ? undefined : [program],
      });
      nodes.push({ server, requests: forEachKey((key) => ({ token, ...putObject(key) })) });
    }
    for (const node of nodes) await load(node, WARM_UP_PUTS);
    const before = nodes.map(({ server }) => cpuMsOf(server));
    for (let turn = 0; turn < TURNS; turn++)
      for (const node of turn % 2 === 0 ? nodes : [...nodes].reverse()) await load(node, TURN_PUTS);
    return nodes.map(
      ({ server }, at) => ((cpuMsOf(server) - (before[at] ?? NaN)) * 1_000) / (TURNS * TURN_PUTS),
    );
  } finally {
    await Promise.all(nodes.map(({ server }) => server.kill()));
    await rm(folder, { recursive: true, force: true });
  }
}
