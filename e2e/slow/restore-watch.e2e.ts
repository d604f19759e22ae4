import { cp, rm } from 'node:fs/promises';
import path from 'node:path';
import { Client as Sdk, ResyncRequired, type WatchEvent } from '../../sdks/typescript/client/src';
import { freePorts } from '../../tools/launcher/free-ports';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { agentstate, type CommandResult } from '../launcher/agentstate';
import { Client } from '../launcher/client';
import { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { flipBit } from '../launcher/data-folder';
import { membership } from '../launcher/membership';
import { place } from '../launcher/namespace-admin';
import { takeSnapshot } from '../launcher/restores/snapshots';
import { Watcher, type WatchEvent as SentEvent, watchEvents, WatchRefused } from '../launcher/watcher';

const NS = 'agent://demo';

const restored = async (dataDir: string, snapshotId: string, ...to: readonly string[]): Promise<void> => {
  const ran: CommandResult = await agentstate([
    ...['restore', '--data-dir', dataDir, '--snapshot-id', snapshotId, '--yes'],
    ...to,
  ]);
  expect(ran).toMatchObject({ code: 0, err: '' });
};

/** Number of changes in a namespace after it has moved. */
const MOVED = 30;

interface Refusal {
  readonly code: string;
  readonly first_available: number;
}

/** Starts a watch `at` a position or `after` one. Returns its rejection or its first change. */
async function firstEventOf(
  client: Client,
  how: { readonly at: number } | { readonly after: number },
): Promise<Refusal | SentEvent | undefined> {
  const options = 'at' in how ? { search: `?from_commit=${how.at}` } : how;
  try {
    for await (const { event } of watchEvents(client, options)) if (event.type !== 'BOOKMARK') return event;
    return undefined;
  } catch (error) {
    if (error instanceof WatchRefused && error.status === 410) return error.problem as Refusal;
    throw error;
  }
}

/** Checks that all positions up to `last` are rejected and that `next` is the only change after them. */
async function expectAllGone(client: Client, last: number, next: { commit_seq: number }): Promise<void> {
  const refused = await firstEventOf(client, { after: last });
  expect(refused).toMatchObject({ code: 'compacted' });
  const first = (refused as Refusal).first_available;
  expect(first).toBeGreaterThan(last + 1);
  expect(first).toBeLessThanOrEqual(next.commit_seq);
  const gone = { code: 'compacted', first_available: first };
  for (let position = 0; position <= last; position++) {
    expect(await firstEventOf(client, { after: position })).toMatchObject(gone);
    expect(await firstEventOf(client, { at: position })).toMatchObject(gone);
  }
  expect(await firstEventOf(client, { at: first - 1 })).toMatchObject(gone);
  expect(await firstEventOf(client, { after: first - 2 })).toMatchObject(gone);
  const change = { type: 'PUT', commit_seq: next.commit_seq };
  expect(await firstEventOf(client, { at: first })).toMatchObject(change);
  expect(await firstEventOf(client, { after: first - 1 })).toMatchObject(change);
  // These positions do not exist yet, so a watcher that has seen them saw another history.
  expect(await firstEventOf(client, { after: next.commit_seq + 1 })).toMatchObject(gone);
  expect(await firstEventOf(client, { at: next.commit_seq + 2 })).toMatchObject(gone);
}

/**
 * Goal: a watcher of changes that a restore removed is notified and never misses or repeats a change silently. Method:
 * the real program on one port; watches that are open when the node is killed reconnect to the restored node.
 */
describe('a watch through a restore of one node', () => {
  const scratch = new Scratch();
  afterEach(() => scratch.clear());

  test.each([
    ['exactly the snapshot', [], { o1: 1, o2: 2, o3: 3 }],
    ['a position in the middle', ['--to-seq', '4'], { o1: 'later', o2: 2, o3: 3 }],
    ['the end', ['--to', 'latest'], { o1: 'later', o3: 3, o4: 4 }],
  ] as const)('to %s', async (_, to, state) => {
    const dataDir = await scratch.folder();
    const environment = { HTTP_PORT: `${(await freePorts(1))[0]}` };
    const before = await scratch.start({ dataDir, environment });
    const client = new Client(before.url, NS);
    for (const n of [1, 2, 3]) await client.put(`o${n}`, { body: n });
    const { snapshot_id: snapshotId } = await takeSnapshot(before.url);
    const sdk = new Sdk({ endpoints: before.url, token: null }).namespace(NS);
    const stop = new AbortController();
    const events: WatchEvent[] = [];
    const collect = async (): Promise<void> => {
      for await (const event of sdk.watch({ fromCommit: 1, resync: 'continue', signal: stop.signal }))
        events.push(event);
    };
    let seen = 0;
    const throwing = async (): Promise<void> => {
      for await (const { commit_seq } of sdk.watch({ fromCommit: 1, signal: stop.signal })) seen = commit_seq;
    };
    const collecting = collect();
    const thrown = throwing().catch((error: unknown) => error);
    const plain = scratch.keep(new Watcher(client, '?from_commit=1'));
    await client.put('o1', { body: 'later' });
    await client.remove('o2');
    const last = (await client.put('o4', { body: 4 })).body.commit_seq;
    await until('all watches to receive all changes', () => {
      return events.length === 6 && seen === last && plain.changes.length === 6;
    });
    await before.kill();

    await restored(dataDir, snapshotId, ...to);
    const after = await scratch.start({ dataDir, environment });
    await until('the plain watch to be rejected', () => plain.refused !== undefined);
    expect(plain.refused).toMatch(/^410 .*"code":"compacted"/);
    expect(plain.changes.map(({ commit_seq }) => commit_seq)).toEqual([1, 2, 3, 4, 5, 6]);
    const error = await thrown;
    expect(error).toBeInstanceOf(ResyncRequired);
    expect(error).toMatchObject({ reason: 'compacted', position: last });

    const states = Object.entries<unknown>(state);
    await until('the restored state', () => events.length === 6 + 1 + states.length);
    const next = (await new Client(after.url, NS).put('o5', { body: 5 })).body;
    await until('the next change', () => events.length === 6 + 1 + states.length + 1);
    stop.abort();
    await collecting;
    const [resync, ...again] = events.slice(6);
    const { firstAvailable } = error as ResyncRequired;
    expect(resync).toMatchObject({
      type: 'RESYNC',
      reason: 'compacted',
      position: last,
      first_available: firstAvailable,
    });
    expect(again.map(({ type, id, body }) => [type, id, body])).toEqual([
      ...states.map(([id, body]) => ['PUT', id, body]),
      ['PUT', 'o5', 5],
    ]);
    expect(again.at(-1)).toMatchObject({ commit_seq: next.commit_seq });
    await expectAllGone(new Client(after.url, NS), last, next);
  });

  test.each([
    ['exactly the snapshot', [], 3],
    ['the end', ['--to', 'latest'], 3 + MOVED],
  ] as const)('of a namespace that has moved since, to %s', async (_, to, objects) => {
    const dataDir = await scratch.folder();
    const before = await scratch.start({ dataDir });
    const client = new Client(before.url, NS);
    for (const n of [1, 2, 3]) await client.put(`o${n}`, {});
    const { snapshot_id: snapshotId } = await takeSnapshot(before.url);
    const node = { name: 'the node', url: before.url };
    // The snapshot contains the namespace at its old location.
    await place(node, NS, { regions: ['local'] }, ['active', 'erasing']);
    let last = 0;
    for (let n = 0; n < MOVED; n++) last = (await client.put(`later ${n}`, {})).body.commit_seq;
    await before.kill();

    await restored(dataDir, snapshotId, ...to);
    const after = await scratch.start({ dataDir });
    const again = new Client(after.url, NS);
    expect((await again.list()).body).toHaveLength(objects);
    const next = (await again.put('next', {})).body.commit_seq;
    expect(next).toBeGreaterThan(last);
    // Writes more changes than the old group had positions while the namespace was elsewhere.
    for (let n = 0; n < 2 * MOVED; n++) await again.put('more', {});
    for (let position = 1; position <= last; position++)
      expect(await firstEventOf(again, { after: position })).toMatchObject({ code: 'compacted' });
  });

  test('with a corrupt log and a state that is behind it', async () => {
    const dataDir = await scratch.folder();
    const [groups, kept] = [path.join(dataDir, 'groups'), path.join(await scratch.folder(), 'groups')];
    const first = await scratch.start({ dataDir });
    await new Client(first.url, NS).put('before', {});
    const { snapshot_id: snapshotId } = await takeSnapshot(first.url);
    await first.stop();
    // After a power cut, the state may be as old as this copy, because only the log was synced.
    await cp(groups, kept, { recursive: true });
    const second = await scratch.start({ dataDir });
    let last = 0;
    for (let n = 0; n < MOVED; n++)
      last = (await new Client(second.url, NS).put(`lost ${n}`, {})).body.commit_seq;
    await second.kill();
    await rm(groups, { recursive: true });
    await cp(kept, groups, { recursive: true });
    flipBit(path.join(dataDir, 'wal', '0000000000000001.wal'), 400, 3);

    await restored(dataDir, snapshotId, '--ignore-damaged-log');
    const client = new Client((await scratch.start({ dataDir })).url, NS);
    for (let n = 0; n < 2 * MOVED; n++) await client.put('next', {});
    for (let position = 1; position <= last; position++)
      expect(await firstEventOf(client, { after: position })).toMatchObject({ code: 'compacted' });
  });
});

/** Number of changes that are committed while the node to be restored is down. */
const MISSED = 30;

/**
 * Goal: positions that other nodes used and the restored node never saw are not reused, also when the cluster itself
 * was created by a restore. Method: the other nodes accept writes while that node is down.
 */
test('a watch through two restores of a cluster', async () => {
  await Cluster.with({ nodes: 3 }, async (cluster) => {
    const [one, two, three] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode];
    const client = new Client(two.url, NS);
    const put = (id: string): Promise<number> =>
      until(`a write of ${id}`, async () => {
        const { status, body } = await client.put(id, {});
        return status === 200 && body.commit_seq;
      });
    await cluster.ready();
    let newest = 0;
    for (const round of ['first', 'second']) {
      for (const node of cluster.nodes) {
        for (const group of [0, 1]) {
          await until(`${node.name} to report three voters`, async () => {
            return (await membership(node, group)).voters.length === 3;
          });
        }
      }
      // Later writes no longer depend on the voters of the previous configuration.
      newest = await put(`${round} before`);
      const { snapshot_id: snapshotId } = await takeSnapshot(one.url);
      await cluster.converged();
      await one.kill();
      for (let n = 0; n < MISSED; n++) newest = await put(`${round} ${n}`);
      for (const node of [two, three]) {
        await node.terminate();
        await node.emptyDisk();
      }
      await restored(one.dataDir, snapshotId);
      await Promise.all(cluster.nodes.map((node) => node.start()));
      await cluster.ready();
      const next = await put(`${round} after`);
      expect(next).toBeGreaterThan(newest);
      for (const node of cluster.nodes) {
        for (const after of [newest, newest - MISSED]) {
          const refused = await firstEventOf(new Client(node.url, NS), { after });
          expect(refused).toMatchObject({ code: 'compacted' });
          expect((refused as Refusal).first_available).toBeGreaterThan(newest);
        }
        const first = await firstEventOf(new Client(node.url, NS), { after: next - 1 });
        expect(first).toMatchObject({ type: 'PUT', commit_seq: next, id: `${round} after` });
      }
    }
  });
}, 240_000);
