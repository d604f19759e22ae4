import {
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  truncateSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { StateError, VECTOR_METRICS, type VectorMetric } from '#contracts';
import { Search, type SearchQuery } from '#search';
import { until } from '../../../tools/launcher/until';
import { readOptions } from '../src/api/requests/parameters';
import { startTestServer, type TestServer } from './test-server';

/** Goal: an index is complete or reports that it isn't. Method: without patience, each search applies one page. */
let test: TestServer;
let searches: Search;
let folder: string;
let warnings: string[];

function start(memoryBytes = 3_000_000, patienceMs = 0): void {
  const onWarning = (what: string) => warnings.push(what);
  searches = new Search({ engine: test.engine, folder, memoryBytes, patienceMs, onWarning });
}

async function restart(memoryBytes?: number): Promise<void> {
  await searches.indexes.stop();
  start(memoryBytes);
}

beforeEach(async () => {
  test = await startTestServer();
  folder = mkdtempSync(join(tmpdir(), 'search-'));
  warnings = [];
  start();
});

afterEach(async () => {
  jest.restoreAllMocks();
  await searches.indexes.stop();
  rmSync(folder, { recursive: true });
});

/** Writes through the engine, which also accepts objects that exceed the limit of a request. */
async function store(ns: string, id: string, body: unknown): Promise<void> {
  const put = { op: 'put', id, type: 'note', bodyJson: JSON.stringify(body), tags: {}, parents: [] } as const;
  await test.engine.write({ kind: 'write', ns, operations: [put] }, { timeoutMs: 60_000 });
}

async function fill(ns: string, objects: number, text: string): Promise<void> {
  for (let n = 0; n < objects; n++)
    await store(ns, `${n}`, { text: text.padEnd(100_000), v: [1, n], w: [n, 1] });
}

const search = (ns: string, text: string, more: Partial<SearchQuery> = {}) =>
  searches.search(ns, { text, limit: 50, ...more }, readOptions({}));

async function count(ns: string, text: string, more: Partial<SearchQuery> = {}): Promise<number> {
  for (let pages = 0; ; pages++)
    try {
      return (await search(ns, text, more)).hits.length;
    } catch (error) {
      if ((error as StateError).extras.state !== 'building' || pages === 50) throw error;
    }
}

const files = () =>
  readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name));

it('reports its progress, and includes the changes during its build', async () => {
  await fill('a', 20, 'old');
  const extras = { state: 'building', indexed_objects: 3 };
  await expect(search('a', 'old')).rejects.toMatchObject({ code: 'not_ready', extras });
  await fill('a', 15, 'new');
  expect([await count('a', 'new'), await count('a', 'old')]).toEqual([15, 5]);
});

it('is not needed if the filter selects few objects', async () => {
  await fill('a', 20, 'nut');
  expect((await search('a', 'nut', { filter: { prefix: '1' } })).hits).toHaveLength(11);
  expect(searches.indexes.stats()).toMatchObject({ ready: 0, building: 0 });
});

it('is used instead if few objects have too many words for the heap', async () => {
  const words = (from: number) => Array.from({ length: 30_000 }, (_, n) => (from + n).toString(36)).join(' ');
  for (const n of [0, 1]) await store('a', `${n}`, words(n * 30_000));
  await search('a', 'abc ', { filter: { type: 'note' } }).catch(() => undefined);
  const { ready, building } = searches.indexes.stats();
  expect([ready + building, await count('a', 'abc ')]).toEqual([1, 1]);
});

it.each([{}, { type: 'note' }])(
  'returns the objects of its position, if they change during a search of %j',
  async (filter) => {
    for (const id of ['kept', 'replaced', 'deleted']) await store('a', id, 'nut');
    const read = test.engine.read.bind(test.engine);
    jest.spyOn(test.engine, 'read').mockImplementation(async (request, options) => {
      if (request.kind !== 'objects') return read(request, options);
      await store('a', 'replaced', 'fig');
      await test.send('DELETE', '/v1/a/objects/deleted');
      return read(request, options);
    });
    const { hits } = await search('a', 'nut', { filter });
    expect(
      hits.map(({ json }) => (JSON.parse(Buffer.from(json).toString()) as { body: string }).body),
    ).toEqual(['nut', 'nut', 'nut']);
  },
);

it('survives a restart, and catches up from the history', async () => {
  await fill('a', 20, 'old');
  await count('a', 'old');
  await restart();
  await fill('a', 1, 'new');
  expect((await search('a', 'old')).hits).toHaveLength(19);
});

it('is rebuilt if a file is corrupt', async () => {
  await fill('a', 20, 'nut');
  await count('a', 'nut');
  await restart();
  for (const file of files()) if (file.endsWith('.segment')) truncateSync(file, 10);
  expect(await count('a', 'nut')).toBe(20);
  expect(warnings).toEqual(['search index is corrupt; rebuilding it']);
});

it('starts again if the history no longer has its next changes', async () => {
  await fill('a', 10, 'nut');
  expect(await count('a', 'nut')).toBe(10);
  await test.send('DELETE', '/v1/a/objects/0');
  await test.forgetHistory();
  await expect(search('a', 'nut')).rejects.toMatchObject({ code: 'not_ready' });
  expect(await count('a', 'nut')).toBe(9);
});

it('follows the settings without a search, and leaves a node outside the region pin', async () => {
  await fill('a', 5, 'nut');
  await test.engine.namespaces.setSearch('a', { text: ['$.title'] });
  await searches.indexes.maintain();
  expect((await search('a', 'nut')).hits).toEqual([]);
  await test.engine.namespaces.setSearch('a', { text: ['$.text'] });
  expect(await count('a', 'nut')).toBe(5);
  jest.spyOn(test.engine, 'read').mockRejectedValue(new StateError('region_not_allowed', ''));
  while (searches.indexes.stats().ready > 0)
    await searches.indexes.maintain().then(() => new Promise(setImmediate));
  await searches.indexes.purge([]);
  expect(searches.indexes.stats()).toEqual({ ready: 0, building: 0, bytes: 0 });
});

it('is built in advance only for the fields that the settings name', async () => {
  await store('a', 'one', { text: 'nut', v: [1] });
  await test.engine.namespaces.setSearch('a', { vector: { path: '$.v', dimensions: 1, metric: 'dot' } });
  await searches.indexes.maintain();
  expect(searches.indexes.stats()).toMatchObject({ ready: 1, building: 0 });
  expect(await count('a', 'nut')).toBe(1);
  expect(searches.indexes.stats()).toMatchObject({ ready: 2 });
});

it('is only read again after its own namespace has changed', async () => {
  for (const ns of ['a', 'b']) {
    await store(ns, 'one', 'nut');
    await test.engine.namespaces.setSearch(ns, { text: ['$'] });
  }
  const read = jest.spyOn(test.engine, 'read');
  const maintained = async (): Promise<Set<string>> => {
    read.mockClear();
    await searches.indexes.maintain();
    return new Set(read.mock.calls.map(([{ ns }]) => ns));
  };
  await until('idle indexes', async () => (await maintained()).size === 0);
  // The server's own indexes read through the same engine, and may still be catching up.
  await until('an update of only the changed index', async () => {
    await store('b', 'one', 'fig');
    return [...(await maintained())].join() === 'b';
  });
});

it('loses erased words without a rebuild, and all its files with the replica', async () => {
  await fill('a', 20, 'nut');
  await store('a', 'one', 'secret');
  await count('a', 'nut');
  await restart();
  const hasSecret = () => files().some((file) => readFileSync(file).includes('secret'));
  await test.send('DELETE', '/v1/a/objects/one');
  expect([await searches.indexes.purge(['b']), hasSecret()]).toEqual([true, true]);
  expect([await searches.indexes.purge(['a']), hasSecret()]).toEqual([true, false]);
  expect((await search('a', 'nut')).hits).toHaveLength(20);
  jest.spyOn(test.engine.namespaces, 'hasReplica').mockReturnValue(false);
  expect([await searches.indexes.purge([]), files()]).toEqual([true, []]);
});

it('that was unreadable at the start delays an erasure, and is then deleted', async () => {
  await fill('a', 20, 'secret');
  await count('a', 'secret');
  await searches.indexes.stop();
  expect(files()).not.toEqual([]);
  renameSync(folder, `${folder}-away`);
  symlinkSync(folder, folder);
  start();
  const whileUnreadable = await searches.indexes.purge(['a']);
  rmSync(folder);
  renameSync(`${folder}-away`, folder);
  expect([whileUnreadable, await searches.indexes.purge(['a']), files()]).toEqual([false, true, []]);
});

it('that the thread opened before it failed at another one is deleted by an erasure', async () => {
  await fill('a', 20, 'secret');
  await count('a', 'secret');
  await searches.indexes.stop();
  start();
  const { thread } = searches.indexes;
  jest.spyOn(thread, 'call').mockImplementationOnce(async (...call) => {
    await thread.call(...call);
    throw new Error('the next index is corrupt');
  });
  expect([await searches.indexes.purge(['a']), files()]).toEqual([true, []]);
});

it('that exhausts the heap of the thread is refused, and the saved ones stay', async () => {
  await fill('a', 20, 'nut');
  await count('a', 'nut');
  await restart();
  await store('hostile', 'words', Array.from({ length: 1_500_000 }, (_, n) => n.toString(36)).join(' '));
  await expect(search('hostile', 'nut')).rejects.toMatchObject({ code: 'not_ready' });
  await expect(search('hostile', 'nut')).rejects.toMatchObject({ code: 'storage_full' });
  expect((await search('a', 'nut')).hits).toHaveLength(20);
});

it('stays saved if a search ends its thread', async () => {
  await fill('a', 20, 'nut');
  await count('a', 'nut');
  await restart();
  await expect(search('a', 7 as never)).rejects.toMatchObject({ code: 'not_ready' });
  expect((await search('a', 'nut')).hits).toHaveLength(20);
});

describe('of a field that searches name', () => {
  const field = (path: string, metric: VectorMetric = 'cosine', dimensions = 2) => ({
    vector: new Float32Array(dimensions).fill(1),
    vectorField: { path, metric, dimensions },
  });
  const byVector = (ns: string, query: Partial<SearchQuery>) => count(ns, '', { text: undefined, ...query });
  const EMPTY = [field('$.z'), field('$.x'), field('$.y'), field('$.v', 'cosine', 3)];
  const OTHERS = [field('$.v', 'dot'), ...VECTOR_METRICS.map((metric) => field('$.w', metric))];

  it('stays saved whatever other searches name, and all such indexes are few and erasable', async () => {
    await fill('a', 12, 'nut');
    await store('a', 'secret', { v: [1, 1], w: [1, 1] });
    for (const query of [...EMPTY, field('$.v')]) await count('a', 'nut', query);
    await restart();
    for (const query of [...EMPTY, ...OTHERS, ...OTHERS])
      expect(await count('a', 'nut', query)).toBe(OTHERS.includes(query) ? 13 : 12);
    const { ready } = searches.indexes.stats();
    await restart();
    expect((await search('a', 'nut', field('$.v'))).hits).toHaveLength(13);
    const withSecret = () => files().filter((file) => readFileSync(file).includes('secret'));
    expect([ready, readdirSync(folder).length, withSecret().length]).toEqual([5, 4, 3]);
    await test.send('DELETE', '/v1/a/objects/secret');
    expect([await searches.indexes.purge(['a']), withSecret()]).toEqual([true, []]);
    jest.spyOn(test.engine.namespaces, 'hasReplica').mockReturnValue(false);
    expect([await searches.indexes.purge([]), files()]).toEqual([true, []]);
  });

  it('is built once if searches alternate between fields, or between spellings of a path', async () => {
    await fill('a', 12, 'nut');
    for (const path of ['$.v', '$.w']) await count('a', 'nut', field(path));
    for (const path of ['$.v', '$.w', "$['v']"])
      expect((await search('a', 'nut', field(path))).hits).toHaveLength(12);
  });

  it('serves concurrent searches for more fields than it has indexes', async () => {
    await searches.indexes.stop();
    start(undefined, Infinity);
    await fill('a', 12, 'nut');
    const queries = [field('$.v'), field('$.v', 'euclidean'), ...OTHERS];
    const results = await Promise.all(queries.map((query) => search('a', 'nut', query)));
    expect(results.map(({ hits }) => hits.length)).toEqual(queries.map(() => 12));
  });

  it('displaces no saved index from a node that has its most indexes', async () => {
    await restart(1_000_000);
    for (let ns = 0; ns < 16; ns++) {
      await store(`${ns}`, 'one', { text: ''.padEnd(1_100_000), v: [1, 1], w: [1, 1] });
      await byVector(`${ns}`, field('$.v'));
    }
    await restart(1_000_000);
    const saved = files();
    for (const query of OTHERS) expect(await byVector('0', query)).toBe(1);
    await searches.indexes.purge([]);
    expect([files(), searches.indexes.stats().ready]).toEqual([saved, 17]);
  });
});

it('is rebuilt after its thread has failed', async () => {
  await fill('a', 5, 'nut');
  await count('a', 'nut');
  await expect(search('a', 7 as never)).rejects.toMatchObject({ code: 'not_ready' });
  expect(warnings).toEqual(['search thread failed; reopening its indexes']);
  expect(await count('a', 'nut')).toBe(5);
});
