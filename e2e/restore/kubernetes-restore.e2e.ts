import { execFile } from 'node:child_process';
import { readdir, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { promisify } from 'node:util';
import { Client } from '../launcher/client';
import { Cluster } from '../launcher/cluster';
import { takeSnapshot } from '../launcher/restores/snapshots';

const ROOT = path.join(__dirname, '../..');
const NS = 'agent://demo';

/**
 * Goal: the chart's restore script returns a whole cluster to a snapshot, and changes nothing if it can't. Method: the
 * real script and real nodes. `kubectl` is simulated: it starts and stops the nodes, and runs the script's pods as
 * processes with the nodes' folders.
 */
test('restore.sh restores a cluster, and starts the old one again if there is no such snapshot', async () => {
  await Cluster.with({ nodes: 3 }, async (cluster) => {
    await cluster.ready();
    const restore = await simulatedKubernetes(cluster);
    const client = new Client(cluster.node('node-2').url, NS);
    const ids = async (): Promise<readonly unknown[]> => (await client.list()).body.map(({ id }) => id);
    await client.put('before', {});
    const { snapshot_id: snapshot } = await takeSnapshot(cluster.node('node-1').url);
    await client.put('after', {});

    expect(await restore('node-4')).toMatchObject({
      code: 1,
      err: 'restore.sh: no volume data-node-4 in namespace test. Nodes with a volume: node-1, node-2, node-3\n',
    });
    expect(cluster.up).toHaveLength(3);

    const refused = await restore('node-1', '--snapshot-id', 'snap-00000000000000000000000000');
    expect(refused).toMatchObject({ code: 1, err: expect.stringContaining('its old data') as string });
    expect(refused.out).toContain(`available: ${snapshot}`);
    await cluster.ready();
    expect(await ids()).toEqual(['after', 'before']);

    expect(await restore('node-1', '--snapshot-id', snapshot)).toMatchObject({ code: 0, err: '' });
    expect(await ids()).toEqual(['before']);
    for (const { dataDir } of cluster.nodes)
      expect(await readdir(dataDir)).toContainEqual(expect.stringMatching(/^before-restore-/));
  });
}, 240_000);

interface Result {
  readonly code: number;
  readonly out: string;
  readonly err: string;
}

/** Returns a function that runs `restore.sh` with a simulated `kubectl`. */
async function simulatedKubernetes(cluster: Cluster): Promise<(...args: string[]) => Promise<Result>> {
  const pods = new Map<string, Promise<Result>>();
  const template = { spec: { containers: [{ image: 'agentstate-server' }] } };

  const respond = async (args: readonly string[], input: string): Promise<string> => {
    const [command = '', kind = ''] = args;
    const expression = /^jsonpath=(.*)$/s.exec(args.at(-1) ?? '')?.[1] ?? '';
    if (args.includes('--dry-run=server')) return '';
    switch (`${command} ${kind}`) {
      case 'get statefulset':
        return jsonPath(expression, { spec: { replicas: cluster.up.length, template } });
      case 'get persistentvolumeclaims':
        return cluster.nodes.map(({ name }) => `persistentvolumeclaim/data-${name}\n`).join('');
      case 'get pods':
        return cluster.up.map(({ name }) => `pod/${name}\n`).join('');
      case 'get pod': {
        const exitCode = (await pods.get(args[2] ?? ''))?.code;
        const terminated = { exitCode };
        const phase = exitCode === 0 ? 'Succeeded' : 'Failed';
        return jsonPath(expression, { status: { phase, containerStatuses: [{ state: { terminated } }] } });
      }
      case 'create -f': {
        const name = /^ {2}name: (.*)$/m.exec(input)?.[1] ?? '';
        const folder = cluster.node(/claimName: data-(\S+)/.exec(input)?.[1] ?? '').dataDir;
        const words = /command: (\[.*?\])\n {6}volumeMounts/s.exec(input)?.[1]?.replaceAll('\n', ' ') ?? '';
        const [program = '', ...rest] = (JSON.parse(words) as string[]).map((word) =>
          word.replace('/app', ROOT).replace(/^\/data|(?<=cd )\/data/, folder),
        );
        pods.set(name, run(program, rest));
        return '';
      }
      case 'scale statefulset':
        if (args.includes('--replicas=0')) await Promise.all(cluster.up.map((node) => node.terminate()));
        else await Promise.all(cluster.nodes.map((node) => node.start()));
        return '';
      case 'rollout status':
        await cluster.ready();
        return '';
    }
    const pod = await pods.get(command === 'logs' ? kind : (args[2] ?? ''));
    if (command === 'logs') return `${pod?.out}${pod?.err}`;
    if (command === 'delete') return '';
    throw new Error(`kubectl ${args.join(' ')} is not simulated`);
  };

  const close = await installKubectl(cluster.folder, respond);
  cluster.atEnd(close);
  const PATH = `${cluster.folder}:${process.env['PATH']}`;
  return (...args) =>
    run(path.join(ROOT, 'deploy/helm/restore.sh'), ['test', ...args], { ...process.env, PATH });
}

/** Writes a program `kubectl` that passes its arguments, after the namespace, and its input to this process. */
async function installKubectl(
  folder: string,
  respond: (args: readonly string[], input: string) => Promise<string>,
): Promise<() => void> {
  const server = createServer((request, response) => {
    const chunks: Buffer[] = [];
    request.on('data', (chunk: Buffer) => chunks.push(chunk));
    request.on('end', () => {
      const { args, input } = JSON.parse(Buffer.concat(chunks).toString()) as {
        args: string[];
        input: string;
      };
      respond(args, input).then(
        (text) => response.end(text),
        (error: unknown) => response.writeHead(500).end(String(error)),
      );
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const program = `#!/usr/bin/env node
const args = process.argv.slice(4);
const input = args.at(-1) === '-' ? require('node:fs').readFileSync(0, 'utf8') : '';
fetch('http://127.0.0.1:${(server.address() as AddressInfo).port}', { method: 'POST', body: JSON.stringify({ args, input }) })
  .then(async (response) => {
    process.stdout.write(await response.text());
    process.exitCode = response.ok ? 0 : 1;
  });
`;
  await writeFile(path.join(folder, 'kubectl'), program, { mode: 0o755 });
  return () => void server.close();
}

/** Replaces the expressions of a template by their values, like `kubectl -o jsonpath`. */
function jsonPath(template: string, value: unknown): string {
  return template.replace(/\{"(.)"\}|\{\.([^}]+)\}/g, (_, literal: string | undefined, field: string) => {
    if (literal !== undefined) return literal;
    const found = field
      .split(/[.[\]]+/)
      .filter(Boolean)
      .reduce<unknown>((at, key) => (at as Record<string, unknown> | undefined)?.[key], value);
    return typeof found === 'string' ? found : (JSON.stringify(found) ?? '');
  });
}

function run(program: string, args: readonly string[], env = process.env): Promise<Result> {
  return promisify(execFile)(program, args, { env }).then(
    ({ stdout: out, stderr: err }) => ({ code: 0, out, err }),
    (error: { code: number; stdout: string; stderr: string }) => ({
      code: error.code,
      out: error.stdout,
      err: error.stderr,
    }),
  );
}
