import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { until } from '../../tools/launcher/until';
import { Client } from '../launcher/client';
import { Cluster } from '../launcher/cluster';
import { SmallDisk, testWithMount } from '../launcher/disk-faults';
import { RecordedClients } from '../launcher/recording/recorded-clients';
import { checkWatchers, watchCluster } from '../launcher/watch-history';

const NS = 'agent://full-disk';
const SMALL = 'node-1';
const DISK_MIB = 96;
/** Small segments also keep the low-space limit small, which is four segments. */
const SEGMENT_BYTES = 1_048_576;

/** Together larger than the low-space limit of the small disk. */
const LARGE_WRITES = 100;
const LARGE_BODY_BYTES = 100_000;

/**
 * Goal: a full disk affects only its own node. Method: give one node a small file system, make it the leader, fill the
 * disk up to the low-space limit and then completely, and check all responses to the clients.
 */
describe('a cluster in which one disk is full', () => {
  let folder: string;
  let disk: SmallDisk;

  beforeAll(async () => {
    folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-small-disk-'));
    disk = await SmallDisk.mount(folder, DISK_MIB);
  });
  afterAll(async () => {
    await disk.unmount();
    await rm(folder, { recursive: true, force: true });
  });

  testWithMount(
    'transfers leadership from that node and keeps working when its disk is completely full',
    async () => {
      const options = {
        nodes: 3,
        hasDirectLinks: true,
        environment: { WAL_SEGMENT_BYTES: `${SEGMENT_BYTES}` },
        dataDir: (name: string) => (name === SMALL ? folder : undefined),
      };
      await Cluster.with(options, async (cluster) => {
        const clients = new RecordedClients(cluster, { ns: NS });
        const watcher = watchCluster(cluster, NS);
        await clients.writes(100);
        const node = cluster.node(SMALL);
        const transfer = await fetch(`${node.url}/admin/cluster/transfer-leader`, {
          method: 'POST',
          headers: { 'content-type': 'application/json' },
          body: JSON.stringify({ group_id: 1, node_id: SMALL }),
        });
        expect(transfer.status).toBe(200);
        await until(`${SMALL} to lead`, async () => (await cluster.leader()) === node);

        const filledAtMs = performance.now();
        await disk.fill(3);
        const next = await until('leadership to move away', async () => {
          // A node checks its free space again after some data, which small writes take long to reach on a slow disk.
          await new Client(node.url, NS).put('large-0', { body: 'x'.repeat(LARGE_BODY_BYTES) });
          const leader = await cluster.leader();
          return leader !== node && leader;
        });
        console.log(
          `disk of ${SMALL} nearly full: ${next.name} leads after ${(performance.now() - filledAtMs).toFixed(0)} ms`,
        );
        await clients.writes(200);
        console.log(`no write for ${clients.longestPauseMs(filledAtMs).toFixed(0)} ms`);
        expect((await new Client(node.url, NS).put('through-the-full-one', {})).status).toBe(200);

        await disk.fill(0);
        const large = new Client(next.url, NS);
        for (let at = 0; at < LARGE_WRITES; at++) {
          const { status } = await large.put(`large-${at % 8}`, { body: 'x'.repeat(LARGE_BODY_BYTES) });
          expect(status).toBe(200);
        }
        await clients.writes(200);
        console.log(`disk of ${SMALL} completely full: the node is ${node.isUp ? 'up' : 'down'}`);

        await disk.free();
        if (!node.isUp) await node.start();
        await cluster.ready();
        await cluster.converged();
        expect(await clients.check()).toEqual([]);
        expect(await checkWatchers(cluster, NS, [watcher])).toEqual([]);
        console.log(clients.summary);
      });
    },
  );
});
