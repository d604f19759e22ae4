import { Client } from '#client';
import { until } from '../../tools/launcher/until';
import { Cluster } from '../launcher/cluster';

const NS = 't/1';

async function collect<Item>(source: AsyncIterable<Item>, isLast: (item: Item) => boolean): Promise<Item[]> {
  const items: Item[] = [];
  for await (const item of source) {
    items.push(item);
    if (isLast(item)) break;
  }
  return items;
}

/**
 * Goal: a client with endpoints in both regions follows a namespace without an error, a gap or a repetition. Method: writes,
 * a watch, a live read, a lease and a run stay in use while the pin changes.
 */
test('a client follows a namespace to another region', async () => {
  await Cluster.with({ nodes: 2, regions: ['us', 'eu'] }, async ({ nodes }) => {
    const client = new Client(nodes.map(({ url }) => url));
    const pin = (region: string) =>
      client.setSettings(NS, { regions: [region], replicas: 1 }, { wait: true });
    await pin('us');
    const stop = new AbortController();
    const { signal } = stop;
    const lease = await client.lease(NS, 'owner');
    const stream = client.stream<number>(NS, 'numbers');
    await stream.create({ contentType: 'application/json' });
    const runs = client.runs(NS);
    let starts = 0;
    let hasMoved = false;
    const written: number[] = [];

    const worker = runs.serve(
      async (run) => {
        starts += 1;
        await until('the move', () => hasMoved);
        await run.emit('moved');
      },
      { concurrency: 2, signal },
    );
    const write = async (): Promise<void> => {
      for (let count = 0; !hasMoved; count++) {
        const puts = ['n/a', 'b', 'c'].map((id) => client.put(NS, { id, body: count }, { lease }));
        await Promise.all([...puts, stream.append(count)]);
        written.push(count);
      }
      await Promise.all([client.put(NS, { id: 'n/end' }, { lease }), stream.close()]);
    };
    const move = async (): Promise<void> => {
      await until('the handler and a write', () => starts > 0 && written.length > 0);
      await pin('eu');
      hasMoved = true;
    };

    try {
      const { id } = await runs.send('thread', null);
      const [changes, chunks, events] = await Promise.all([
        collect(
          client.watch(NS, { prefix: 'n/', after: lease.token, signal }),
          (change) => change.id === 'n/end',
        ),
        collect(stream.read({ live: true, signal }), () => false),
        collect(runs.events(id, { signal }), () => false),
        write(),
        move(),
      ]);
      expect(changes.slice(0, -1)).toMatchObject(written.map((body) => ({ body })));
      expect(chunks).toEqual(written);
      expect(events.map(({ type }) => type)).toEqual(['output', 'end']);
      expect(await runs.wait((await runs.send('thread', null)).id)).toMatchObject({ status: 'done' });
      expect(starts).toBe(2);
    } finally {
      hasMoved = true;
      stop.abort();
      await Promise.all([worker, lease.release()]);
    }
  });
}, 200_000);
