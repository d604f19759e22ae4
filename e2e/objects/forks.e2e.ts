import { seededRandom } from '#testkit';
import {
  type BatchOperation,
  Client,
  type Namespace,
  type Pages,
  type StoredObject,
} from '../../sdks/typescript/client/src';
import { until } from '../../tools/launcher/until';
import { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { filesWith, newCanary } from '../../tools/launcher/folder-search';
import { place } from '../launcher/namespace-admin';

const NS = 'agent://team';
const SEED = Number(process.env['SEED'] ?? 1);
const POSITIONS = 200;

const clientOf = (...nodes: readonly ClusterNode[]): Client =>
  new Client({
    endpoints: nodes.map(({ url }) => url),
    token: null,
    followLeader: false,
    retry: { maxRetries: 60 },
  });

/** An acknowledged change. Every put has another `n`; a deletion has none. */
interface Entry {
  readonly id: string;
  readonly seq: number;
  readonly n?: number;
}

function stateAt(journal: readonly Entry[], position: number): Entry[] {
  const state = new Map(journal.filter(({ seq }) => seq <= position).map((entry) => [entry.id, entry]));
  return [...state.values()]
    .filter(({ n }) => n !== undefined)
    .sort((left, right) => (left.id < right.id ? -1 : 1));
}

function differences(earlier: readonly Entry[], later: readonly Entry[]): object[] {
  return [...new Set([...earlier, ...later].map(({ id }) => id))].sort().flatMap((id) => {
    const [before = null, after = null] = [earlier, later].map((state) =>
      state.find((entry) => entry.id === id),
    );
    return before === after
      ? []
      : [{ id, change: !before ? 'added' : after ? 'changed' : 'removed', before, after }];
  });
}

const entryOf = ({ id, commit_seq: seq, body }: StoredObject): Entry => ({ id, seq, ...(body as object) });
const entriesOf = async (pages: Pages<StoredObject>): Promise<Entry[]> => (await pages.all()).map(entryOf);

/** Writes from several clients during faults. Each retries until it is acknowledged, so no outcome stays unknown. */
async function writeJournal(cluster: Cluster): Promise<Entry[]> {
  // Forks inherit the index, and are spread over all groups.
  const { group_id: group } = await place(cluster.nodes[0]!, NS, { indexes: ['$.n'] });
  const journal: Entry[] = [];
  let [puts, isOver] = [0, false];
  const writers = cluster.nodes.map(async (node, writer) => {
    const client = clientOf(node, ...cluster.others(node));
    const random = seededRandom(SEED + writer);
    const live = new Set<string>();
    while (!isOver) {
      const id = `${writer}/${random(12)}`;
      const n = random(3) === 0 && live.delete(id) ? undefined : ++puts;
      if (n !== undefined) live.add(id);
      const changes = [
        { id, n },
        { id: `shared/${random(4)}`, n: ++puts },
      ];
      const operations = changes.map(({ id, n }): BatchOperation =>
        n === undefined ? { op: 'delete', id } : { op: 'put', id, body: { n }, tags: { odd: `${n % 2}` } },
      );
      const { commit_seq: seq } = await client.batch(NS, operations);
      journal.push(...changes.map((change) => ({ seq, ...change })));
    }
  });
  const progress = (goal = journal.length + 200) => until('more writes', () => journal.length >= goal);
  const faults = async (): Promise<void> => {
    await progress();
    const killed = await cluster.leader(group);
    await killed.kill();
    await progress();
    await killed.start();
    const isolated = await cluster.leader(group);
    cluster.isolate(isolated, { reset: true });
    await progress();
    cluster.heal();
    await progress();
  };
  await Promise.all([...writers, faults().finally(() => (isOver = true))]);
  return journal.sort((left, right) => left.seq - right.seq);
}

/** Goal: the past is what clients were promised. Method: compare every node with a journal that only clients wrote. */
test(`list, query, diff and fork equal the journal at ${POSITIONS} random positions (seed ${SEED})`, async () => {
  await Cluster.with({ nodes: 3, environment: { RAFT_GROUPS: '3', BALANCER: 'off' } }, async (cluster) => {
    const journal = await writeJournal(cluster);
    await cluster.ready();
    const random = seededRandom(SEED);
    const position = (): number => journal[random(journal.length)]!.seq;
    const clients = cluster.nodes.map((node) => clientOf(node));
    for (let round = 0; round < POSITIONS; round++) {
      const team = clients[round % 3]!.namespace(NS);
      // After this many bytes, queries no longer undo the later changes, and use their other access path.
      if (round === POSITIONS - 20)
        for (let at = 0; at < 9; at++) await team.put({ id: 'large', body: 'x'.repeat(1e6) });
      const [atSeq, from, pageSize] = [position(), position(), 15 + random(30)];
      const expected = stateAt(journal, atSeq);
      expect(await entriesOf(team.list({ atSeq, pageSize }))).toEqual(expected);
      const lte = expected[random(expected.length)]!.n!;
      const query = team.query({ tags: { odd: '1' }, where: { '$.n': { lte } }, order: '-id' }, { atSeq });
      expect(await entriesOf(query)).toEqual(
        expected.filter(({ n = 0 }) => n % 2 === 1 && n <= lte).reverse(),
      );
      const fork = await team.fork(`${NS}/${round}`, { atSeq });
      expect(await entriesOf(clients[(round + 1) % 3]!.list(fork.ns))).toEqual(expected);
      for (const other of [{ to: atSeq }, { with: fork.ns }]) {
        const found = (await team.diff({ from, pageSize, ...other }).all()).map(
          ({ before, after, ...rest }) => ({
            ...rest,
            before: before && entryOf(before),
            after: after && entryOf(after),
          }),
        );
        expect(found).toEqual(differences(stateAt(journal, from), expected));
      }
    }
  });
}, 300_000);

async function fill(ns: Namespace, batches: number): Promise<number> {
  for (let batch = 0; batch < batches; batch++)
    await ns.batch(
      Array.from({ length: 100 }, (_, at) => ({ op: 'put', id: `${batch}/${at}`, body: 'x'.repeat(2_000) })),
    );
  return 100 * batches;
}

test('a crash of the node that copies leaves a complete fork or none, and the name stays usable', async () => {
  await Cluster.with({ nodes: 3 }, async (cluster) => {
    const objects = await fill(clientOf(...cluster.nodes).namespace(NS), 30);
    const leader = await cluster.leader();
    const survivors = clientOf(...cluster.others(leader));
    cluster.slowDown(20);
    const applied = (await leader.group())?.applied ?? 0;
    const request = { idempotencyKey: 'once' };
    const direct = new Client(leader.url, { token: null, retry: { maxRetries: 0 } });
    const lost = direct.fork(NS, 'lost', request).catch(() => undefined);
    const continued = survivors.fork(NS, 'continued');
    await leader.reaches(applied + 10);
    await leader.kill();
    await lost;
    cluster.slowDown(0);
    expect([0, objects]).toContain(await survivors.count('lost'));
    for (const fork of [await continued, await survivors.fork(NS, 'lost', request)]) {
      expect(fork.objects).toBe(objects);
      expect(await survivors.diff(NS, { with: fork.ns }).all()).toEqual([]);
    }
  });
});

test('a fork inherits the pin, indexes and search, and reaches clients that already wait for it', async () => {
  await Cluster.with({ nodes: 3, regions: ['eu', 'eu', 'us'] }, async (cluster) => {
    const [first, second, outside] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode];
    const secret = newCanary();
    const leaks: string[] = [];
    cluster.searchLinks([outside], Buffer.from(secret), (link) => leaks.push(link));
    // One of the two nodes in the region has no replica.
    const settings = { regions: ['eu'], replicas: 1, indexes: ['$.n'], search: { text: ['$.text'] } };
    await place(first, NS, settings, ['active', 'erasing']);
    const team = clientOf(first).namespace(NS);
    await team.put({ id: secret, body: { n: 1, text: `peanuts ${secret}` } });
    await team.stream('answer').create({ contentType: 'text/plain' });
    await team.stream('answer').append(secret);

    for (const node of [first, second]) {
      const client = clientOf(node);
      const fork = client.namespace(node.name);
      expect(await client.fork(NS, fork.name)).toMatchObject({ objects: 1, streams: 1 });
      expect((await client.request('GET', `/admin/namespaces/${fork.name}`)).json).toMatchObject({
        ...settings,
        state: 'active',
      });
      const body = { ns: fork.name, where: { '$.n': 1 } };
      expect((await client.request('POST', '/admin/explain-query', { body })).json).toMatchObject({
        index: 'field $.n',
        rows_returned: 1,
      });
      expect(await (await fetch(`${node.url}/v1/${fork.name}/streams/answer`)).text()).toBe(secret);
      await expect(clientOf(outside).count(fork.name)).rejects.toMatchObject({ status: 451 });

      await fork.deleteAll();
      expect([await fork.search('peanut'), await fork.claim()]).toEqual([[], []]);
      const mirror = fork.mirror();
      cluster.atEnd(() => void mirror.close());
      await mirror.ready;
      await client.fork(NS, fork.name);
      await until('the mirror to contain the fork', () => mirror.get(secret));
      expect(await fork.search('peanut')).toHaveLength(1);
      const [claimed] = await fork.claim();
      await claimed?.lease.release();
      expect(await client.merge(NS, fork.name)).toMatchObject({ changed: 1 });
    }

    // The records of a fork and of its last merge move with their namespaces.
    for (const ns of [NS, first.name])
      await place(first, ns, { regions: ['eu'], replicas: 2 }, ['active', 'erasing']);
    await clientOf(first).put(first.name, { id: 'new' });
    expect(await team.merge(first.name)).toMatchObject({ added: 1, changed: 0 });
    await place(first, 'unpinned', { max_qps: 100 });
    await expect(team.fork('unpinned')).rejects.toMatchObject({ status: 451 });
    await expect(clientOf(outside).diff('unpinned', { with: NS }).all()).rejects.toMatchObject({
      status: 451,
    });
    expect(await team.diff({ with: 'unpinned', pageSize: 1 }).all()).toHaveLength(2);
    expect([...leaks, ...(await filesWith(outside.dataDir, Buffer.from(secret)))]).toEqual([]);
  });
});
