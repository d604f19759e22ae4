import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { createSigner } from 'fast-jwt';
import { until } from '../../tools/launcher/until';
import { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { SteadyClients } from '../launcher/steady-clients';

const NS = 'agent://rolling';

/** The command in the chart's `preStop` hook. It signals process 1 of the container and waits before the stop. */
const PRE_STOP = /"-c", "(kill -\w+) 1 && sleep/.exec(
  readFileSync(path.join(__dirname, '../../deploy/helm/templates/statefulset.yaml'), 'utf8'),
)?.[1];

/**
 * Goal: a rolling restart, also with new settings, does not affect programs that use the SDK. Method: real processes
 * under load, each signalled before its stop by the command of the chart's `preStop`. Errors that the SDK retries are
 * counted and printed. Each write is read back, and at the end every acknowledged write must be present on every node.
 */
describe('a rolling restart', () => {
  test('loses no acknowledged write and fails no request', async () => {
    await Cluster.with({ nodes: 3 }, async (cluster) => {
      const clients = new SteadyClients(cluster, { ns: NS });
      await clients.furtherWrites(200);
      for (const node of cluster.nodes) {
        await restart(cluster, clients, node);
        await clients.furtherWrites(200);
      }
      expect(await clients.check()).toEqual([]);
      console.log(`rolling restart of three nodes: ${clients.summary}`);
    });
  });

  test('rotates keys without a rejected request', async () => {
    const [first, second, third] = [newKey('key-1'), newKey('key-2'), newKey('key-3')];
    const DEV_MODE = 'false';
    const before = { DEV_MODE, HTTP_HOST: '127.0.0.1', ...active(first), ...next(second) };
    const after = { ...before, ...active(second), ...next(third) };
    await Cluster.with({ nodes: 3, environment: before }, async (cluster) => {
      let token = signed(first);
      const clients = new SteadyClients(cluster, { ns: NS, token: () => token });
      await clients.furtherWrites(100);
      token = signed(second);
      await clients.furtherWrites(100);
      for (const node of cluster.nodes) {
        await restart(cluster, clients, node, after);
        await clients.furtherWrites(100);
      }
      expect(await clients.check()).toEqual([]);
      expect([...clients.errorsBeforeRetries.keys()].filter((error) => /^4/.test(error))).toEqual([]);
      console.log(`rotation of the keys: ${clients.summary}`);
      for (const node of cluster.nodes) {
        const statusWith = (bearer: string): Promise<number> =>
          fetch(`${node.url}/v1/${encodeURIComponent(NS)}/objects`, {
            headers: { authorization: `Bearer ${bearer}` },
          }).then(({ status }) => status);
        expect([
          await statusWith(signed(first)),
          await statusWith(signed(second)),
          await statusWith(signed(third)),
        ]).toEqual([401, 200, 200]);
      }
    });
  });
});

/** Restarts a node as Kubernetes does: preStop hook, not ready, stopped, started, ready. */
async function restart(
  cluster: Cluster,
  clients: SteadyClients,
  node: ClusterNode,
  environment: Readonly<Record<string, string>> = {},
): Promise<void> {
  await clients.pace.atFullSpeed(() => drainAndStop(node));
  await node.start(environment);
  await cluster.ready();
}

async function drainAndStop(node: ClusterNode): Promise<void> {
  execFileSync('/bin/sh', ['-c', `${PRE_STOP ?? 'false'} ${node.processId}`]);
  await until(`${node.name} to report that it is draining`, async () => {
    const { status, headers } = await fetch(`${node.url}/ready`);
    return status === 503 && headers.get('connection') !== 'close';
  });
  await until(`${node.name} to lead no group`, async () => {
    const groups = await Promise.all([0, 1].map((group) => node.group(group)));
    return groups.every((metrics) => metrics?.isLeader === false);
  });
  expect(await node.terminate()).toEqual({ code: 0, signal: null });
}

interface Key {
  readonly id: string;
  readonly key: Buffer;
}

const newKey = (id: string): Key => ({ id, key: randomBytes(32) });
const active = ({ id, key }: Key): Record<string, string> => ({
  CAP_KEY_ACTIVE_ID: id,
  CAP_KEY_ACTIVE: key.toString('base64'),
});
const next = ({ id, key }: Key): Record<string, string> => ({
  CAP_KEY_NEXT_ID: id,
  CAP_KEY_NEXT: key.toString('base64'),
});

function signed({ id, key }: Key): string {
  const sign = createSigner({ key, algorithm: 'HS256', kid: id, expiresIn: 3_600_000 });
  return sign({ ns: NS, ops: ['PUT', 'GET'] });
}
