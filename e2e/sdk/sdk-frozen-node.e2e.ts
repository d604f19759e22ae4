import { Client, type ClientOptions } from '../../sdks/typescript/client/src';
import { exposeNodeDispatcher } from '../../sdks/typescript/client/testing/node-dispatcher';
import { Cluster } from '../launcher/cluster';
import { until } from '../../tools/launcher/until';

const HOUR_MS = 3_600_000;
/** Enough for a channel to open. */
const WARM_UP = 40;

/**
 * Goal: a frozen node stops no call, and is used again after it has recovered. Method: a client for each kind of call
 * waits on the first of three nodes, whose process is then stopped. Their timeouts are so long that only probes can end
 * a wait.
 */
test('calls leave a frozen node, and return to it', async () => {
  await Cluster.with({ nodes: 3 }, async (cluster) => {
    await cluster.ready();
    exposeNodeDispatcher();
    const leader = await cluster.leader();
    const sick = cluster.others(leader)[0] ?? leader;
    const endpoints = [sick, ...cluster.others(sick)].map(({ url }) => url);
    const clientOf = (options?: ClientOptions): Client =>
      new Client({ endpoints, token: null, timeoutMs: HOUR_MS, warn: () => undefined, ...options });
    const nodeOf = async (client: Client): Promise<string | null> =>
      (await client.request('GET', '/v1/namespaces')).headers.get('x-agentstate-node');
    const stop = new AbortController();
    cluster.atEnd(() => stop.abort());
    const { signal } = stop;

    const writer = clientOf({ followLeader: false });
    const sickName = await nodeOf(writer);
    for (let count = 0; count < WARM_UP; count++) await writer.put('notes', { id: 'before' });
    const log = await writer.stream('notes', 'log').create({ contentType: 'application/json' });
    const watches = [
      clientOf().watch('notes', { initial: true, silenceMs: HOUR_MS, signal }),
      clientOf({ shareWatches: true }).watch('notes', { initial: true, signal }),
    ].map((watch) => watch[Symbol.asyncIterator]());
    for (const watch of watches) expect((await watch.next()).value).toMatchObject({ id: 'before' });
    const reading = clientOf().stream('notes', 'log').read()[Symbol.asyncIterator]().next();
    const claiming = clientOf().claim('tasks', { waitMs: 50_000, ttlSeconds: 600 });

    sick.pause();
    try {
      await Promise.all([
        writer.put('notes', { id: 'after' }, { ifNoneMatch: '*' }),
        ...['a', 'b', 'c'].map((id) => writer.put('tasks', { id }, { ifNoneMatch: '*' })),
        log.append('after'),
      ]);
      for (const watch of watches) expect((await watch.next()).value).toMatchObject({ id: 'after' });
      expect((await reading).value).toBe('after');
      expect(await claiming).toHaveLength(1);
      expect(await nodeOf(writer)).not.toBe(sickName);
    } finally {
      sick.resume();
    }

    await until('the return to the node', async () => (await nodeOf(writer)) === sickName);
    // The node has now read the requests that the clients abandoned.
    expect(await writer.history('notes', 'after').all()).toHaveLength(1);
    for (const { lease } of await claiming) {
      expect(await writer.leaseHolder('tasks', lease.key)).toMatchObject({ token: lease.token });
      await lease.release();
    }
  });
}, 120_000);
