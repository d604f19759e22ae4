import { Client } from '#client';
import { Scratch } from '../tools/launcher/scratch';
import { residentMib } from '../tools/launcher/usage';
import { connectionLoad } from './connection-load';
import { type LoadResult, row } from './load-result';
import { storeObjects } from './store-objects';
import { CONNECTIONS, type LoadRequest, NAMESPACE, forEachKey, getObject } from './workload';

const BATCH = 125;
/** Objects of one owner, which is the number of results of a query by owner. */
const PER_OWNER = 20;
const INDEXES = ['$.owner.id', '$.n'];
const QUERY_PATH = `/v1/${encodeURIComponent(NAMESPACE)}/query`;
const ADMIN_PATH = `/admin/namespaces/${encodeURIComponent(NAMESPACE)}`;
const POLL_MS = 50;

export interface QueriesOptions {
  readonly objects: number;
  readonly rounds: number;
  readonly seconds: number;
  readonly print: (line: string) => void;
}

const jsonRequest = (path: string, json: object, method: 'POST' | 'PUT' = 'POST'): LoadRequest => ({
  method,
  path,
  body: JSON.stringify(json),
});

/** Builds a task of 300 bytes with one of many owners, one of two statuses and a unique number. */
function task(number: number, objects: number): object {
  const owners = Math.max(1, Math.floor(objects / PER_OWNER));
  const body = {
    status: number % 3 === 0 ? 'open' : 'done',
    n: number,
    owner: { id: `owner-${number % owners}` },
    text: 'x'.repeat(160),
  };
  return { op: 'put', id: `task-${number}`, type: 'task', tags: { owner: body.owner.id, all: 'yes' }, body };
}

/** Compares indexed queries among many objects with a GET, and measures the build of their indexes. */
export async function queriesBench({ objects, rounds, seconds, print }: QueriesOptions): Promise<void> {
  const scratch = new Scratch();
  try {
    const server = await scratch.start({ dataDir: await scratch.folder() });
    const { port } = server;
    const startMs = performance.now();
    const batches = Math.ceil(objects / BATCH);
    await storeObjects(port, batches, (batch) =>
      jsonRequest(`/v1/${encodeURIComponent(NAMESPACE)}/batch`, {
        ops: Array.from({ length: BATCH }, (_, at) => task(batch * BATCH + at, objects)),
      }),
    );
    print(
      `${objects} objects stored in ${((performance.now() - startMs) / 1000).toFixed(1)} s, in batches of ${BATCH}`,
    );
    await measureCount(port, print);
    await measureBuild(port, objects, print);
    const owners = Math.max(1, Math.floor(objects / PER_OWNER));
    const kinds: readonly (readonly [string, (key: number) => LoadRequest])[] = [
      ['GET of one object', (key) => getObject(key)],
      [
        'query by field, 20 rows',
        (key) => query({ where: { '$.owner.id': `owner-${(key * 7919) % owners}` } }),
      ],
      [
        'field of tag and type',
        (key) =>
          query({
            where: { '$.owner.id': `owner-${(key * 7919) % owners}` },
            tags: { all: 'yes' },
            type: 'task',
          }),
      ],
      ['query by tag, 20 rows', (key) => query({ tags: { owner: `owner-${(key * 7919) % owners}` } })],
      [
        'query by range, 20 rows',
        (key) => {
          const from = (key * 7919) % Math.max(1, objects - PER_OWNER);
          return query({ where: { '$.n': { gte: from, lt: from + PER_OWNER } } });
        },
      ],
    ];
    await storeObjects(port, 10_000);
    for (const [name, request] of kinds) {
      for (const connections of [1, CONNECTIONS]) {
        const requests = forEachKey(request);
        await connectionLoad({ port, requests, connections, seconds: 1 });
        const results: LoadResult[] = [];
        for (let round = 0; round < rounds; round++)
          results.push(await connectionLoad({ port, requests, connections, seconds }));
        print(row(`${name}, ${connections} conn.`.padEnd(36), results));
      }
    }
    print(`memory ${residentMib(server).toFixed(0)} MiB`);
  } finally {
    await scratch.clear();
  }
}

async function measureCount(port: number, print: (line: string) => void): Promise<void> {
  const client = new Client(`http://127.0.0.1:${port}`, { token: null });
  const startMs = performance.now();
  const count = await client.namespace(NAMESPACE).count({ tags: { all: 'yes' } });
  print(`${count} objects with one tag counted in ${(performance.now() - startMs).toFixed(0)} ms`);
}

const query = (json: object): LoadRequest => jsonRequest(QUERY_PATH, json);

async function measureBuild(port: number, objects: number, print: (line: string) => void): Promise<void> {
  const startMs = performance.now();
  await setIndexes(port, INDEXES);
  while (await isBuilding(port));
  const seconds = (performance.now() - startMs) / 1000;
  print(`two indexes of ${objects} objects built in ${seconds.toFixed(1)} s`);
}

async function setIndexes(port: number, indexes: readonly string[]): Promise<void> {
  const set = await fetch(`http://127.0.0.1:${port}${ADMIN_PATH}`, {
    method: 'PUT',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ indexes }),
  });
  if (set.status !== 200) throw new Error(`setting the indexes returned ${set.status}: ${await set.text()}`);
}

async function isBuilding(port: number): Promise<boolean> {
  await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  const response = await fetch(`http://127.0.0.1:${port}${ADMIN_PATH}`);
  const { indexes_building: building } = (await response.json()) as { indexes_building: string[] | null };
  return building === null || building.length > 0;
}
