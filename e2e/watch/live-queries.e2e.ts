import { Client, type Mirror, type MirrorOptions, type Namespace } from '../../sdks/typescript/client/src';
import { until } from '../../tools/launcher/until';
import { Cluster } from '../launcher/cluster';
import { pick } from '../launcher/recording/node-choice';
import { random } from '../launcher/random';

const NS = 'agent://live';
const IDS = Array.from({ length: 40 }, (_, at) => `${at % 2 === 0 ? 'a' : 'b'}-${at}`);
const FILTERS: readonly MirrorOptions[] = [
  {},
  { type: 'task' },
  { tags: { state: 'open' } },
  { where: { '$.n': { lt: 5 } } },
  { prefix: 'a-', tags: { state: 'done' }, where: { '$.n': { in: [1, 2, 3] } } },
];
const WRITERS = 4;
const WRITES_BETWEEN_KILLS = 300;
const KILLS = 3;

/**
 * Goal: a client that applies the events of a filtered watch has the result of the same query, whatever happens to the
 * nodes. Method: random writes, deletions and expiries, while the leader is killed repeatedly. Clients with their own
 * and with shared connections watch through every node.
 */
test('live queries survive the death of the leader', async () => {
  await Cluster.with({ nodes: 3 }, async (cluster) => {
    await cluster.ready();
    const urls = cluster.nodes.map(({ url }) => url);
    const clientOf = (first: number, shareWatches: boolean): Namespace => {
      const endpoints = [...urls.slice(first), ...urls.slice(0, first)];
      return new Client({ endpoints, token: null, shareWatches, retry: { maxRetries: 30 } }).namespace(NS);
    };
    const mirrors = urls.flatMap((_, first) =>
      FILTERS.map((filter): readonly [MirrorOptions, Mirror] => {
        return [filter, clientOf(first, first > 0).mirror(filter)];
      }),
    );
    cluster.atEnd(() => mirrors.forEach(([, mirror]) => void mirror.close()));

    let writes = 0;
    let isStopping = false;
    const write = async (writer: number): Promise<void> => {
      const tasks = clientOf(writer % urls.length, false);
      while (!isStopping) {
        const id = pick(IDS);
        const isDeletion = random() < 0.2;
        const body = { n: Math.floor(random() * 10) };
        const object = { id, body, type: pick(['task', 'note']), tags: { state: pick(['open', 'done']) } };
        const ttl = random() < 0.1 ? { ttl_seconds: 1 } : {};
        // The object may not exist, and a repeated deletion may already have happened.
        if (isDeletion) await tasks.delete(id).catch(() => undefined);
        else await tasks.put({ ...object, ...ttl });
        writes++;
      }
    };
    const writing = Promise.all(Array.from({ length: WRITERS }, (_, writer) => write(writer)));
    for (let kill = 0; kill < KILLS; kill++) {
      const target = writes + WRITES_BETWEEN_KILLS;
      await until('more writes', () => writes >= target);
      const leader = await cluster.leader();
      await leader.kill();
      await leader.start();
      await cluster.ready();
    }
    isStopping = true;
    await writing;

    const tasks = clientOf(0, false);
    const text = (objects: Iterable<{ readonly id: string; readonly commit_seq: number }>): string =>
      [...objects]
        .map(({ id, commit_seq }) => `${id} ${commit_seq}`)
        .sort()
        .join(', ');
    for (const [filter, mirror] of mirrors) {
      // Objects may still expire.
      await until(`the result of ${JSON.stringify(filter)}`, async () => {
        const result = await tasks.query(filter).all();
        return text(result) === text([...mirror.entries()].map(([, object]) => object));
      });
    }
    expect(mirrors.some(([filter, { size }]) => filter.where !== undefined && size > 0)).toBe(true);
  });
}, 300_000);
