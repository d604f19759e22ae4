import { randomBytes } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import path from 'node:path';
import {
  Client,
  ConflictError,
  getFile as webFile,
  IntegrityError,
  NotFoundError,
  putFile as putBlob,
} from '../../sdks/typescript/client/src';
import { getFile, putFile } from '../../sdks/typescript/client/src/node';
import { Scratch } from '../../tools/launcher/scratch';
import { Cluster } from '../launcher/cluster';

const NS = 'agent://streams';

/** Goal: the SDK and a node agree about streams. Method: one script per subject, against a real node. */
describe('streams of the SDK and a node', () => {
  const scratch = new Scratch();
  let client: Client;
  let folder: string;
  beforeAll(async () => {
    folder = await scratch.folder();
    client = new Client((await scratch.start({ dataDir: await scratch.folder() })).url, { token: null });
  });
  afterAll(() => scratch.clear());

  test('a reader follows the text of a writer, to its end', async () => {
    const answer = await client
      .stream<string>(NS, 'a/1')
      .create({ contentType: 'text/plain', ttlSeconds: 60 });
    const reading = textOf(client.stream<string>(NS, 'a/1'));
    const words = Array.from({ length: 500 }, (_, at) => `Wört ${at} `);
    await answer.appendAll(words);
    await answer.append('€');
    await answer.close('.');
    expect(await reading).toBe(`${words.join('')}€.`);
    expect(await answer.head()).toMatchObject({ contentType: 'text/plain', closed: true, ttlSeconds: 60 });
    await expect(answer.append('x')).rejects.toMatchObject({ problem: { closed: true } });
    await answer.close();
    await answer.delete();
    await answer.delete();
    await expect(answer.head()).rejects.toThrow(NotFoundError);
  });

  test('a fork has the values before its offset, and then its own', async () => {
    const chat = await client.stream<number>(NS, 'chat').create({ contentType: 'application/json' });
    await Promise.all([1, 2, 3].map((value) => chat.append(value)));
    await chat.append(4);
    const reader = chat.read({ live: false });
    for await (const value of reader) if (value === 2) break;
    const fork = await chat.fork('other', { from: reader.offset });
    await fork.close(5);
    await chat.close();
    expect(await all(fork)).toEqual([1, 2, 5]);
    expect(await all(chat)).toEqual([1, 2, 3, 4]);
    expect(await all(chat.read({ from: reader.offset }))).toEqual([3, 4]);
  });

  test('a file is stored and read back, and both continue where they stopped', async () => {
    const content = randomBytes(3_000_001);
    const [source, target] = [path.join(folder, 'source'), path.join(folder, 'target')];
    await writeFile(source, content);
    const file = client.stream(NS, 'file');
    await putFile(file, source, { contentType: 'text/x-log' });
    await putFile(file, source, { contentType: 'text/x-log' });
    await getFile(file, target);
    expect((await readFile(target)).equals(content)).toBe(true);
    await writeFile(source, 'other');
    await expect(putFile(file, source)).rejects.toThrow(ConflictError);

    const blob = new Blob([content]);
    const copy = client.stream(NS, 'copy');
    const { contentType } = await file.head();
    await copy.create({ contentType: contentType.replace('text/x-log', 'application/octet-stream') });
    await copy.append(content.subarray(0, 2_000_000));
    await expect(getFile(copy, target)).rejects.toThrow(IntegrityError);
    await putBlob(copy, blob);
    const parts: Uint8Array[] = [];
    for await (const part of webFile(copy)) parts.push(part);
    expect(Buffer.concat(parts).equals(content)).toBe(true);
  });
});

/**
 * Goal: no failover loses, repeats or reorders the data of a stream. Method: a writer and a reader use the leader of
 * three nodes, which is killed.
 */
test('a stream stays complete when the leader is killed', async () => {
  await Cluster.with({ nodes: 3 }, async (cluster) => {
    await cluster.ready();
    const leader = await cluster.leader();
    const endpoints = [leader, ...cluster.others(leader)].map(({ url }) => url);
    const client = new Client({ endpoints, token: null, timeoutMs: 5_000 });
    const log = await client.stream<number>(NS, 'log').create({ contentType: 'application/json' });
    const reading = all(client.stream<number>(NS, 'log'));
    let killing: Promise<void> | undefined;
    const values = Array.from({ length: 300 }, (_, at) => at);
    for (const value of values) {
      if (value === 100) killing = leader.kill();
      await log.append(value);
    }
    await killing;
    await log.close();
    expect(await reading).toEqual(values);
  });
}, 180_000);

async function all<Item>(source: AsyncIterable<Item>): Promise<readonly Item[]> {
  const items: Item[] = [];
  for await (const item of source) items.push(item);
  return items;
}

const textOf = async (source: AsyncIterable<string>): Promise<string> => (await all(source)).join('');
