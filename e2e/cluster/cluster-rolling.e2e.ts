import { randomBytes } from 'node:crypto';
import { createSigner } from 'fast-jwt';
import { Client as Sdk } from '../../sdks/typescript/client/src';
import { Client } from '../launcher/client';
import { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { CountingWriters } from '../launcher/counting-writers';
import { drainAndStop } from '../launcher/drain';
import { Pace } from '../launcher/pace';

const NS = 'agent://rolling';
const WRITERS = 8;
const pace = new Pace();

/**
 * Goal: a rolling restart, also with new settings, does not affect programs that use the SDK. Method: real processes
 * under load, each signalled before its stop by the command of the chart's `preStop`. Errors that the SDK retries are
 * counted and printed. Each write is read back, and at the end every acknowledged write must be present on every node.
 */
describe('a rolling restart', () => {
  test('loses no acknowledged write and fails no request', async () => {
    await Cluster.with({ nodes: 3 }, async (cluster) => {
      const { writers, errors } = startWriters(cluster);
      await writers.furtherWrites(200);
      for (const node of cluster.nodes) {
        await restart(cluster, node);
        await writers.furtherWrites(200);
      }
      await expectAllWrites(cluster, writers);
      console.log(`rolling restart of three nodes: ${writers.acknowledged.length} writes; retried:`, errors);
    });
  });

  test('rotates keys without a rejected request', async () => {
    const [first, second, third] = [newKey('key-1'), newKey('key-2'), newKey('key-3')];
    const DEV_MODE = 'false';
    const before = { DEV_MODE, HTTP_HOST: '127.0.0.1', ...active(first), ...next(second) };
    const after = { ...before, ...active(second), ...next(third) };
    await Cluster.with({ nodes: 3, environment: before }, async (cluster) => {
      let token = signed(first);
      const { writers, errors } = startWriters(cluster, () => token);
      await writers.furtherWrites(100);
      token = signed(second);
      await writers.furtherWrites(100);
      for (const node of cluster.nodes) {
        await restart(cluster, node, after);
        await writers.furtherWrites(100);
      }
      await expectAllWrites(cluster, writers, token);
      expect([...errors.keys()].filter((error) => /^4/.test(error))).toEqual([]);
      console.log(`rotation of the keys: ${writers.acknowledged.length} writes; retried:`, errors);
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

/**
 * Starts writers that use the SDK with its default settings and read each write back. `errors` counts the errors that
 * the SDK retries, such as `503 draining` or `ECONNREFUSED`.
 */
function startWriters(cluster: Cluster, token: (() => string) | null = null) {
  const errors = new Map<string, number>();
  const note = (error: string): void => void errors.set(error, (errors.get(error) ?? 0) + 1);
  const noting: typeof fetch = async (input, init) => {
    const response = await fetch(input, init).catch((error: Error) => {
      note((error.cause as { code?: string } | undefined)?.code ?? String(error));
      throw error;
    });
    if (!response.ok) note(`${response.status} ${response.headers.get('x-agentstate-error')}`);
    return response;
  };
  const urls = cluster.nodes.map(({ url }) => url);
  const clients = Array.from({ length: WRITERS }, (_, writer) => {
    // Each node is the first choice of some client.
    const first = writer % urls.length;
    const endpoints = [...urls.slice(first), ...urls.slice(0, first)];
    return new Sdk({ endpoints, token, fetch: noting }).namespace<number>(NS);
  });
  const put = async (id: string, count: number, writer: number): Promise<number> => {
    const objects = clients[writer]!;
    await objects.put({ id, body: count });
    const found = await objects.get(id);
    if (found.body !== count) throw new Error(`read ${found.body} back`);
    return found.commit_seq;
  };
  const writers = new CountingWriters({ writers: WRITERS, put, pace }).start();
  cluster.atEnd(() => void writers.stop());
  return { writers, errors };
}

async function expectAllWrites(cluster: Cluster, writers: CountingWriters, token?: string): Promise<void> {
  await writers.stop();
  expect(writers.failures).toEqual([]);
  for (const { name, url } of cluster.nodes)
    expect([name, writers.wrongIn(await new Client(url, NS, token).bodies())]).toEqual([name, []]);
}

/** Restarts a node as Kubernetes does: preStop hook, not ready, stopped, started, ready. */
async function restart(
  cluster: Cluster,
  node: ClusterNode,
  environment: Readonly<Record<string, string>> = {},
): Promise<void> {
  await pace.atFullSpeed(() => drainAndStop(node));
  await node.start(environment);
  await cluster.ready();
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
