// Goal: the store returns the same results as LangGraph's InMemoryStore, and its items expire.
import { randomUUID } from 'node:crypto';
import { AgentStateStore } from '@agentstate/langgraph';
import { type BaseStore, InMemoryStore } from '@langchain/langgraph-checkpoint';
import { index } from './letters.js';
import { client } from './threads.js';

let namespace: string;
beforeEach(() => void (namespace = randomUUID()));

async function compare(results: (store: BaseStore) => Promise<unknown>): Promise<void> {
  const expected = await results(new InMemoryStore({ index }));
  expect(await results(new AgentStateStore(client, { namespace, index }))).toEqual(expected);
}

it('stores, filters, lists and deletes items', () =>
  compare(async (store) => {
    const all = [['a'], ['a', 'b'], ['a', 'b', 'c'], ['a/b'], ['ab'], ['y', 'b'], ['zé'.repeat(300), '+%']];
    const found: unknown[] = [];
    for (const [n, labels] of all.entries()) await store.put(labels, 'key', { 'n."é': n });
    const listings = [
      {},
      { prefix: ['a'] },
      { prefix: ['*', 'b'] },
      { suffix: ['b'] },
      { maxDepth: 1 },
      { offset: 2, limit: 3 },
    ];
    for (const options of listings) found.push(await store.listNamespaces(options));
    for (const prefix of [[], ['a'], ['a', 'b']])
      for (const wanted of [
        1,
        { $gt: 0, $lte: 4 },
        { $ne: 2 },
        { $in: [1, 5] },
        { $in: [] },
        { $nin: [0, 2] },
      ]) {
        const items = await store.search(prefix, { filter: { 'n."é': wanted } });
        found.push(new Set(items.map((item) => item.namespace)));
      }
    found.push((await store.search(['a'], { offset: 1, limit: 1 })).map(({ value }) => value));
    for (const key of ['key', 'absent']) await store.delete(['a'], key);
    for (const labels of all) found.push((await store.get(labels, 'key'))?.value);
    return found;
  }));

it('restarts the time to live on reads', async () => {
  const store = new AgentStateStore(client, { namespace, index, ttl: { defaultTtl: 60 } });
  await store.put(['a'], 'k', { texts: ['x', 'y'] });
  const before = await client.list(namespace).all();
  const item = await new AgentStateStore(client, { namespace, ttl: { refreshOnRead: false } }).get(
    ['a'],
    'k',
  );
  expect(await client.list(namespace).all()).toEqual(before);
  expect([await store.get(['a'], 'k'), ...(await store.search([]))]).toEqual([item, item]);
  const renewed = (await client.list(namespace).all()).filter((one) => one.commit_seq > one.created_seq);
  expect(renewed.map((one) => one.ttl_seconds)).toEqual([3_600, 3_600]);
});

it('expires items', async () => {
  const store = new AgentStateStore(client, { namespace });
  await store.put(['a'], 'k', {}, false, { ttl: 0.001 });
  await expect.poll(() => store.listNamespaces(), { timeout: 120_000 }).toEqual([]);
  expect(await store.get(['a'], 'k')).toBeNull();
});

it('explains mistakes', async () => {
  const store = new AgentStateStore(client, { namespace, index: { ...index, dims: 4 } });
  await expect(store.put(['a'], 'k', { texts: ['x'] })).rejects.toThrow('returned 3 dimensions');
  await expect(store.search([], { filter: { n: { $like: 1 } } })).rejects.toThrow('unknown filter operator');
});

describe('semantic search', () => {
  it('scores the best text of each item', () =>
    compare(async (store) => {
      await store.put(['a'], '0', { n: 0, texts: ['y', 'x', 'xx', 'xxx'] });
      await store.put(['a'], '1', { n: 1, list: [{ b: 'x' }, { b: 'xy' }] }, ['list[-1].b']);
      await store.put(['a'], '2', { n: 2, b: 'z', c: { d: 'xyy' } }, ['{b,c.d}']);
      await store.put(['a'], '3', { n: 3, b: 'zz' }, ['$']);
      await store.put(['b'], 'other', { texts: ['x'] });
      const cases = [
        {},
        { limit: 2 },
        { offset: 1, limit: 2 },
        { filter: { n: { $gt: 0, $nin: [1] } }, limit: 1 },
      ];
      const found = await Promise.all(
        cases.map((options) => store.search(['a'], { query: 'x', ...options })),
      );
      return found.map((items) => items.map(({ key, value, score }) => [key, value, score?.toFixed(3)]));
    }));

  it('forgets replaced texts', async () => {
    const store = new AgentStateStore(client, { namespace, index });
    await store.put(['a'], 'k', { texts: Array.from({ length: 200 }, (_, n) => 'x'.repeat(999) + n) });
    expect(await store.search([], { query: 'x' })).toMatchObject([{ key: 'k' }]);
    await store.put(['a'], 'k', { texts: ['x'] }, false);
    expect([await store.search([], { query: 'x' }), await client.count(namespace)]).toEqual([[], 1]);
  });
});

it('stores vectors as base64, unless a search refuses that', async () => {
  const embeddingOf = async (ns: string) => {
    await new AgentStateStore(client, { namespace: ns, index }).put(['a'], 'k', { texts: ['xy'] });
    const [stored] = await client.namespace<{ embedding: unknown }>(ns).list().all();
    return stored?.body.embedding;
  };
  const vector = await index.embeddings.embedQuery('xy');
  expect(await embeddingOf(namespace)).toBe(Buffer.from(new Float32Array(vector).buffer).toString('base64'));
  // The put has stored the settings, so the index is built before any search.
  expect(await client.search(namespace, { vector })).toHaveLength(1);
  await client.configureSearch(`${namespace}-2`, { vector: { path: '$.other', dimensions: 1 } });
  expect(await embeddingOf(`${namespace}-2`)).toEqual(vector);
});
