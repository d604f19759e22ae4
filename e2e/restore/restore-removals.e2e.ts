import { rm } from 'node:fs/promises';
import path from 'node:path';
import { Client } from '../../sdks/typescript/client/src';
import { Scratch } from '../../tools/launcher/scratch';
import { agentstate } from '../launcher/agentstate';
import { backedUp } from '../launcher/restores/backups';
import { takeSnapshot } from '../launcher/restores/snapshots';

const NS = 'tenant';

/** Goal: a restore doesn't drop a removal that was accepted. Method: a removal that waits for its round, and real restores. */
describe('a removal', () => {
  const scratch = new Scratch();
  afterEach(() => scratch.clear());

  async function start(dataDir: string, settings: Record<string, string> = {}) {
    const server = await scratch.start({
      dataDir,
      environment: { ERASURE_ROUNDS_PER_DAY: '1', ...settings },
    });
    return { server, client: new Client({ endpoints: [server.url], token: null }) };
  }

  /** Uses the only round of the day, so that the next removal stays queued. */
  async function startWithTenant(settings?: Record<string, string>) {
    const dataDir = await scratch.folder();
    const { server, client } = await start(dataDir, settings);
    await client.removeNamespace('reused', { wait: true });
    await client.setSettings(NS, { quota: { objects: 9 } });
    for (const ns of [NS, 'reused']) await client.put(ns, { id: 'a' });
    return { dataDir, server, client };
  }

  async function complete({ server, client }: Awaited<ReturnType<typeof start>>): Promise<void> {
    await agentstate(['cluster', 'start-erasure-round', NS, '--endpoint', server.url]);
    await client.removal(NS, { wait: true });
  }

  async function expectRemovalAfterRestore(dataDir: string, ...options: readonly string[]): Promise<void> {
    expect(await agentstate(['restore', '--data-dir', dataDir, ...options])).toMatchObject({ code: 0 });
    const restored = await start(dataDir);
    const { client } = restored;
    expect([await client.count(NS), await client.count('reused')]).toEqual([0, 1]);
    await complete(restored);
    await expect(client.getSettings(NS)).rejects.toMatchObject({ code: 'not_found' });
  }

  test.each(['log', 'state'])('continues from an earlier snapshot, if only the %s has it', async (place) => {
    const { dataDir, server, client } = await startWithTenant();
    const { snapshot_id: id } = await takeSnapshot(server.url);
    await client.removeNamespace(NS);
    await server.stop();
    await rm(path.join(dataDir, place === 'log' ? 'groups' : 'wal'), { recursive: true });
    await expectRemovalAfterRestore(dataDir, '--snapshot-id', id, '--ignore-damaged-log');
  });

  test('continues from a snapshot that it has rewritten', async () => {
    const node = await startWithTenant();
    await node.client.removeNamespace(NS);
    const { snapshot_id: id } = await takeSnapshot(node.server.url);
    await complete(node);
    await node.server.stop();
    await expectRemovalAfterRestore(node.dataDir, '--snapshot-id', id);
  });

  test('continues from the end of a backup', async () => {
    const folder = await scratch.folder();
    const { server, client } = await startWithTenant({
      BACKUP_INTERVAL: '1',
      BACKUP_TARGETS: `local=${folder}`,
    });
    await client.removeNamespace(NS);
    await backedUp([server.url]);
    await server.kill();
    await expectRemovalAfterRestore(await scratch.folder(), '--from', folder);
  });
});
