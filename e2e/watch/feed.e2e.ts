import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cp } from 'node:fs/promises';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { Client } from '../../sdks/typescript/client/src';
import { Scratch } from '../../tools/launcher/scratch';
import { Cluster } from '../launcher/cluster';

const run = promisify(execFile);
const PACKAGES = ['@durable-streams/state@0.3.1', '@tanstack/db@0.15.2'];
const INSTALL = ['install', '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund'];
const NS = 'agent://feed';
const WRITES = 600;

/**
 * Goal: the official client of the Durable State format has the objects of a namespace. Method: it reads the feed from a
 * follower, while objects are written, change their type and are deleted, and the leader is killed.
 */
describe('the feed of a namespace', () => {
  const scratch = new Scratch();
  afterEach(() => scratch.clear());

  test('materializes its objects', async () => {
    const project = await scratch.folder();
    await cp(path.join(__dirname, '../fixtures/feed'), project, { recursive: true });
    await run('npm', [...INSTALL, ...PACKAGES], { cwd: project });
    await Cluster.with({ nodes: 3 }, async (cluster) => {
      const [follower] = await cluster.followers();
      const endpoints = cluster.nodes.map(({ url }) => url);
      const objects = new Client({ endpoints, token: null, retry: { maxRetries: 30 } }).namespace(NS);
      const write = async (from: number): Promise<void> => {
        for (let n = from; n < from + WRITES; n++) {
          const id = `o-${n % 70}`;
          if (n % 11 === 0) await objects.delete(id).catch(() => undefined);
          else await objects.put({ id, type: n % 5 === 0 ? 'note' : 'task', body: { n } });
        }
      };
      await write(0);
      const url = `${follower!.url}/v1/${encodeURIComponent(NS)}/feed`;
      const reader = spawn(process.execPath, ['materialize.mjs'], {
        cwd: project,
        env: { ...process.env, FEED_URL: url },
        stdio: ['pipe', 'pipe', 'inherit'],
      });
      cluster.atEnd(() => void reader.kill());
      const lines = createInterface({ input: reader.stdout });
      expect(await once(lines, 'line')).toEqual(['ready']);
      const writing = write(WRITES);
      const leader = await cluster.leader();
      await leader.kill();
      await writing;
      const last = await objects.put({ id: 'last', type: 'task', body: {} });
      reader.stdin.write(`${last.commit_seq}\n`);
      const [line] = (await once(lines, 'line')) as [string];
      const expected = (await objects.query({}).all()).map(({ id, type, commit_seq: seq, body }) => {
        return [id, type, seq, body];
      });
      expect((JSON.parse(line) as unknown[][]).sort(byId)).toEqual(expected.sort(byId));
      expect(expected.length).toBeGreaterThan(50);
    });
  }, 300_000);
});

function byId([left]: readonly unknown[], [right]: readonly unknown[]): number {
  return String(left) < String(right) ? -1 : 1;
}
