// The differential test of copies. Each adapter has a module in copies/ that writes, reads and erases its conversations.
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { cp } from 'node:fs/promises';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { Client } from '#client';
import { filesWith } from '../launcher/folder-search';
import type { Scratch } from '../launcher/scratch';
import { AGENTSTATE, type ServerProcess } from '../launcher/server-process';
import { until } from '../launcher/until';
import type { Project } from './project';

/** Repeats no letter, so that a search also finds it in compressed tables. */
const ERASED = '~QXBMKAVHRDWFNYCJPLGEUOIS~';

/** 400 KB that no compression shortens: LangGraph stores them in a stream, and a session log in parts. */
const largeText = (name: Name): string =>
  (name === 'renewed' ? ERASED : '') +
  createHash('shake256', { outputLength: 400_000 }).update(name).digest('base64');

/** The times to live in minutes. `large` has large content in its second turn, and `renewed` in its first. */
const CONVERSATIONS = { plain: null, large: null, expiring: 60, renewed: 60 } as const;
type Name = keyof typeof CONVERSATIONS;
const NAMES = Object.keys(CONVERSATIONS) as Name[];

/** A namespace of a node. */
type Place = readonly [node: ServerProcess, ns: string];

/** An adapter in a process of its own, because loading a framework takes seconds. */
class Adapter {
  private readonly child;
  private readonly results;

  constructor(interpreter: string, program: string, name: string) {
    this.child = spawn(interpreter, [program, name], { stdio: ['pipe', 'pipe', 'inherit'] });
    this.results = createInterface({ input: this.child.stdout })[Symbol.asyncIterator]();
  }

  async call(method: string, [{ url }, ns]: Place, name: Name, ...args: string[]): Promise<unknown> {
    this.child.stdin.write(`${JSON.stringify([method, [url, ns, CONVERSATIONS[name]], [name, ...args]])}\n`);
    const line = await this.results.next();
    if (line.done === true) throw new Error('the adapter has exited');
    // Short enough for the difference in a failed test.
    const [error, result] = JSON.parse(line.value.replaceAll(largeText(name), '<large>')) as [
      string | null,
      unknown,
    ];
    if (error !== null) throw new Error(`${method} of ${name} in ${ns}: ${error}`);
    return result;
  }

  /** Adds a message or an answer to each conversation, which then waits for an approval. */
  async say(place: Place, text: string, large?: Name): Promise<void> {
    for (const name of NAMES) await this.call('say', place, name, name === large ? largeText(name) : text);
  }

  async read(place: Place): Promise<unknown[]> {
    const all = [];
    for (const name of NAMES) all.push(await this.call('read', place, name));
    return all;
  }

  async continued(place: Place): Promise<unknown[]> {
    await this.say(place, 'fourth');
    return this.read(place);
  }

  stop(): Promise<unknown> {
    return Promise.resolve(this.child.kill());
  }
}

const clientOf = ({ url }: ServerProcess): Client => new Client(url, { token: null });

async function expiriesOf([node, ns]: Place): Promise<unknown[]> {
  const objects = await clientOf(node).list(ns).all();
  return objects.map(({ id, ttl_seconds, expires_at }) => [id, ttl_seconds, expires_at]);
}

/** Removes the markers that expire after half of the time to live, so that the next write renews every object. */
async function endPeriod([node, ns]: Place): Promise<void> {
  const objects = clientOf(node).namespace(ns);
  for (const { id, type } of await objects.list().all())
    if (type.endsWith('.renewal') && id.includes('renewed')) await objects.delete(id);
}

/** Returns a piece of each stream of a thread. LangGraph compresses them, so a search for the text would miss them. */
async function piecesOfStreams([node, ns]: Place, name: Name): Promise<Buffer[]> {
  const objects = clientOf(node).namespace(ns);
  const pieces = [];
  for (const id of await objects.prefixes({ prefix: `thread/${name}/x/` }).all()) {
    const first = await objects.stream(id).readBytes('-1')[Symbol.asyncIterator]().next();
    pieces.push(Buffer.from((first.value as Uint8Array).subarray(1_000, 1_016)));
  }
  return pieces;
}

interface Observed {
  readonly read: unknown;
  readonly expiries: unknown;
  readonly continued: readonly unknown[];
}

async function observed(adapter: Adapter, place: Place, continuedAt = place): Promise<Observed> {
  const [read, expiries] = [await adapter.read(place), await expiriesOf(place)];
  return { read, expiries, continued: await adapter.continued(continuedAt) };
}

async function takeSnapshot(node: ServerProcess): Promise<string> {
  const { json } = await clientOf(node).request('POST', '/admin/snapshot');
  return (json as { snapshot_id: string }).snapshot_id;
}

/** Writes the namespace `original`, a fork of `trunk`. Returns a snapshot with it, and what its copies must show. */
async function writeOriginals(adapter: Adapter, node: ServerProcess): Promise<[string, Observed]> {
  const client = clientOf(node);
  // The positions of the originals must be higher than those of the other node.
  for (let at = 0; at < 100; at++) await client.put('earlier', { id: 'object' });
  await adapter.say([node, 'trunk'], 'first', 'renewed');
  await client.fork('trunk', 'original');
  await adapter.say([node, 'original'], 'second', 'large');
  await endPeriod([node, 'original']);
  await adapter.say([node, 'original'], 'third');
  for (const ns of ['forked', 'pinned', 'control']) await client.fork('original', ns);
  const snapshot = await takeSnapshot(node);
  const original = await observed(adapter, [node, 'original'], [node, 'control']);
  expect(JSON.stringify(original.read)).toMatch(/third.*<large>.*third.*third.*<large>.*third/);
  return [snapshot, original];
}

async function pin(node: ServerProcess, ns: string): Promise<void> {
  const request = (method: string, body?: object) =>
    clientOf(node).request(method, `/admin/namespaces/${ns}`, { body });
  await request('PUT', { regions: ['local'] });
  await until('the move', async () => ((await request('GET')).json as { state: string }).state === 'active');
}

/**
 * Goal: after any copy, conversations read, expire and continue like their originals, and after an erasure no file has
 * them. Method: write the originals in a fork, copy them in every way, and compare the results of reads.
 */
export function testCopies(
  scratch: Scratch,
  name: string,
  extension: 'py' | 'mjs',
  installed: () => readonly [project: Project, interpreter: string],
): void {
  describe('copies of conversations', () => {
    let [project, adapter] = [] as unknown as [Project, Adapter];
    let [node, other] = [] as unknown as [ServerProcess, ServerProcess];
    let [dataDir, otherDir, snapshot] = ['', '', ''];
    let original: Observed;

    const shell = (script: string): Promise<string> =>
      project.run('bash', ['-o', 'pipefail', '-c', script.replaceAll('agentstate ', '"$0" '), AGENTSTATE]);
    const copy = (from: Place, [{ url }, ns]: Place): Promise<string> =>
      shell(
        `agentstate export ${from[1]} --endpoint ${from[0].url} | agentstate import ${ns} --endpoint ${url}`,
      );
    const observe = (place: Place): Promise<Observed> => observed(adapter, place);

    beforeAll(async () => {
      const [installation, interpreter] = installed();
      project = installation;
      // Node finds packages from the folder of the program.
      await cp(path.join(__dirname, 'copies'), project.path('copies'), { recursive: true });
      adapter = scratch.keep(new Adapter(interpreter, project.path(`copies/serve.${extension}`), name));
      [dataDir, otherDir] = [await scratch.folder(), await scratch.folder()];
      [node, other] = await Promise.all([scratch.start({ dataDir }), scratch.start({ dataDir: otherDir })]);
      [snapshot, original] = await writeOriginals(adapter, node);
    });
    afterAll(() => Promise.all([adapter.stop(), node.kill(), other.kill()]));

    test('export and import', async () => {
      await copy([node, 'original'], [other, 'imported']);
      expect(await observe([other, 'imported'])).toEqual(original);
    });

    test('a fork', async () => {
      expect(await observe([node, 'forked'])).toEqual(original);
    });

    test('a merge, and an import of its result', async () => {
      await clientOf(node).merge('trunk', 'original');
      await copy([node, 'trunk'], [node, 'merged']);
      expect(await observe([node, 'trunk'])).toEqual(original);
      expect(await observe([node, 'merged'])).toEqual(original);
    });

    test('a pin', async () => {
      await pin(node, 'pinned');
      expect(await observe([node, 'pinned'])).toEqual(original);
    });

    test('a restore', async () => {
      await node.stop();
      await shell(`agentstate restore --data-dir ${dataDir} --snapshot-id ${snapshot} --yes`);
      node = await scratch.start({ dataDir });
      expect(await observe([node, 'original'])).toEqual(original);
    });

    test('an erasure', async () => {
      const place = [other, 'imported'] as const;
      const wanted = [Buffer.from(ERASED), ...(await piecesOfStreams(place, 'renewed'))];
      const found = async (): Promise<number> =>
        (await Promise.all(wanted.map((bytes) => filesWith(otherDir, bytes)))).filter(
          ({ length }) => length > 0,
        ).length;
      await takeSnapshot(other);
      expect(await found()).toBe(wanted.length);
      await clientOf(other).erasure('imported', (await adapter.call('erase', place, 'renewed')) as string, {
        wait: true,
      });
      expect(await found()).toBe(0);
      expect(await adapter.call('read', place, 'large')).toEqual(original.continued[NAMES.indexOf('large')]);
    });
  });
}
