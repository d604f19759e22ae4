import { execFile } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { Client, type RunHandler } from '#client';
import { IMPORT_MEDIA_TYPE } from '#contracts';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { whileServing } from '../launcher/served-run';

// Goal: data moves out and in unchanged, and a failed import says where it stopped. Method: pipe the commands in a shell.

const scratch = new Scratch();
let client: Client;
let folder: string;
let url: string;

beforeAll(async () => {
  folder = await scratch.folder();
  ({ url } = await scratch.start({ dataDir: await scratch.folder() }));
  client = new Client(url, { token: null });
});
afterAll(() => scratch.clear());

function sh(script: string): Promise<{ code: unknown; out: string; err: string }> {
  const PATH = `${path.join(__dirname, '../../bin')}:${process.env['PATH']}`;
  const options = { cwd: folder, env: { PATH, AGENTSTATE_ENDPOINT: url }, maxBuffer: 2 ** 26 };
  return new Promise((resolve) =>
    execFile('bash', ['-o', 'pipefail', '-ec', script], options, (error, out, err) =>
      resolve({ code: error?.code ?? 0, out, err }),
    ),
  );
}

const contentOf = async (ns: string) =>
  (await client.list(ns).all()).map(({ id, type, body, tags, not_before }) => ({
    id,
    type,
    body,
    tags,
    not_before,
  }));

test('a namespace with objects and streams is copied, also a second time', async () => {
  const puts = Array.from(
    { length: 128 },
    (_, n) => ({ op: 'put', id: `n/${n}`, body: n, tags: { k: 'é' } }) as const,
  );
  await client.batch('a', puts);
  await client.put('a', { id: '..', body: 'x'.repeat(900_000), not_before: '2099-01-01T00:00:00Z' });
  const expiring = await client.put('a', { id: 'large-number', body: 2n ** 63n + 1n, ttl_seconds: 3_600 });
  const photo = Buffer.from(Array.from({ length: 1_500_000 }, (_, at) => (at * 7) % 251));
  await writeFile(path.join(folder, 'photo'), photo);
  const messages = '[1.0,2]\n{"id":12345678901234567890}\n';
  await writeFile(path.join(folder, 'messages'), `[${messages.trim().replace('\n', ',')}]`);

  const copied = await sh(`
    agentstate streams append a photo --content-type image/png --close < photo
    agentstate streams append a log --content-type application/json < messages
    agentstate streams append a text $'a\\r\\n\\e[2J'
    agentstate export a > a.jsonl; agentstate import b a.jsonl; agentstate import b < a.jsonl
    agentstate streams read b photo > copy`);
  expect(copied).toMatchObject({ code: 0, out: 'imported 130 objects and 3 streams (1.4 MiB)\n'.repeat(2) });
  expect(await contentOf('b')).toEqual(await contentOf('a'));
  expect(await client.get('b', 'large-number')).toMatchObject({
    ttl_seconds: 3_600,
    expires_at: expiring.expires_at,
  });
  expect((await readFile(path.join(folder, 'copy'))).equals(photo)).toBe(true);
  expect((await sh('agentstate streams read b log')).out).toBe(messages);
  expect((await sh('agentstate streams read b text --raw; agentstate streams read b text')).out).toBe(
    'a\r\n\u001b[2Ja\\u000d\n\\u001b[2J',
  );
  expect((await sh('agentstate streams list b')).out).toBe((await sh('agentstate streams list a')).out);

  expect((await sh('head -n 135 a.jsonl | agentstate import c')).err).toContain(
    'the stream "photo" is incomplete',
  );
});

/** Returns the objects of each commit with their times, oldest first. */
async function commitsOf(ns: string): Promise<string[][]> {
  const commits = new Map<number, string[]>();
  for await (const { id, ts, created_at, commit_seq } of client.query(ns, {
    order: 'commit_seq',
    fields: [],
  }))
    commits.set(commit_seq, [...(commits.get(commit_seq) ?? []), `${id} ${created_at} ${ts}`].sort());
  return [...commits.values()];
}

test('commits keep their order, their objects and their times, which never go back in a namespace', async () => {
  for (const ids of ['zb', 'y', 'ax', 'y'])
    await client.batch(
      'order',
      ids.split('').map((id) => ({ op: 'put', id })),
    );
  const { ts } = await client.put('used', { id: 'newer' });
  await sh(
    'agentstate export order > order.jsonl; for ns in empty used; do agentstate import $ns order.jsonl; done',
  );
  expect(await commitsOf('empty')).toEqual(await commitsOf('order'));
  const times = (await commitsOf('used')).map(
    ([first]) => Date.parse(first!.split(' ')[2]!) - Date.parse(ts),
  );
  expect(times).toEqual([0, 1, 2, 3]);
});

test('the largest and the deepest objects are imported, also beyond the memory for sorting', async () => {
  const tags = Object.fromEntries(Array.from({ length: 64 }, (_, at) => [`${at}`, '\u0001'.repeat(256)]));
  for (let at = 0; at < 34; at++)
    await client.put('limits', { id: `${99 - at}`, body: 'é'.repeat(at).padEnd(1_048_000, 'x') });
  await client.patch('limits', '99', { tags });
  await client.put('limits', { id: 'deep', body: JSON.parse('['.repeat(255) + ']'.repeat(255)) as unknown });
  expect(await sh('agentstate export limits | agentstate import limits-copy')).toMatchObject({ code: 0 });
  expect(JSON.stringify(await contentOf('limits-copy')) === JSON.stringify(await contentOf('limits'))).toBe(
    true,
  );
  const request = {
    headers: { 'content-type': IMPORT_MEDIA_TYPE },
    body: { commits: [{ objects: [{ id: 'a', body: 'x'.repeat(1_048_576) }] }] },
  };
  await expect(client.request('POST', '/v1/limits/import', request)).rejects.toMatchObject({ status: 413 });
});

test('the queue of an agent is rebuilt with its runs and messages, also by a second import', async () => {
  const runs = client.runs('queued');
  await runs.send('t', null, { id: 'z', agent: 'clerk' });
  await runs.send('t', 'hello', { id: 'a', agent: 'clerk', ifBusy: 'join' });
  await sh('agentstate export queued > queued.jsonl; agentstate import queued-copy queued.jsonl');
  const copy = client.runs('queued-copy');
  await copy.send('t', 'later', { id: 'later', agent: 'clerk', ifBusy: 'join' });
  await sh('agentstate import queued-copy queued.jsonl');
  const handler: RunHandler = async ({ receive }) => (await receive('all')).map(({ id }) => id);
  const { output } = await whileServing(copy, handler, { agent: 'clerk' }, () => copy.wait('z'));
  expect(output).toEqual(['a', 'later']);
});

test('imported triggers are paused until they are resumed', async () => {
  await sh(`
    agentstate triggers put waking yearly --cron '0 7 1 1 *' --time-zone Asia/Tokyo --input 12345678901234567890
    agentstate triggers put waking triage --prefix tickets/ --where '$.status=open'
    agentstate put waking tickets/exported '{"status":"closed"}'
    agentstate export waking | agentstate import waking-copy`);
  const copy = client.runs('waking-copy');
  expect(await copy.triggers.list()).toMatchObject([
    { id: 'triage', state: 'paused' },
    { id: 'yearly', state: 'paused', timeZone: 'Asia/Tokyo', input: 12345678901234567890n },
  ]);
  const resumed = await sh(`
    agentstate put waking-copy tickets/paused '{"status":"open"}'
    agentstate triggers resume waking-copy triage
    agentstate put waking-copy tickets/resumed '{"status":"open"}'`);
  expect(resumed).toMatchObject({ code: 0 });
  await until('the firing', async () => (await copy.list()).length > 0);
  expect(await copy.list()).toMatchObject([{ trigger: { objectId: 'tickets/resumed' } }]);
  await sh('agentstate triggers pause waking-copy triage; agentstate triggers delete waking-copy yearly');
  expect(await copy.triggers.list()).toMatchObject([{ id: 'triage', state: 'paused' }]);
});

test('a stream with a time to live expires in a file, too', async () => {
  await client.stream('sliding', 's').create({ ttlSeconds: 60 });
  const script = `agentstate export sliding | sed 's/"expires_at":"2.../"expires_at":"2020/' | agentstate import late`;
  expect((await sh(script)).out).toContain('skipped 1 that had expired');
});

test('an object that has expired since its export is skipped', async () => {
  const line = '{"id":"a","body":1,"ttl_seconds":60,"expires_at":"2020-01-01T00:00:00Z"}';
  expect((await sh(`echo '${line}' | agentstate import expired`)).out).toContain(
    'skipped 1 that had expired',
  );
  expect(await contentOf('expired')).toEqual([]);
});

test.each([
  ['invalid JSON', '{"key":', 'line 4, column 8'],
  ['no id', '{"other":1}', 'line 4: the field "key" with the id is missing'],
  ['an id that the server refuses', `{"key":"${'x'.repeat(600)}"}`, 'line 4: '],
])('a record with %s stops the import at its line', async (name, bad, message) => {
  const ns = name.replaceAll(' ', '-');
  await writeFile(
    path.join(folder, ns),
    `{"key":1,"n":1}\n{"key":1,"n":2}\n{"key":"b"}\n${bad}\n{"key":"c"}\n`,
  );
  const { code, err } = await sh(`agentstate import ${ns} ${ns} --id-field key`);
  expect(code).toBe(1);
  expect(err).toContain(message);
  expect(err).toContain('Stored 3 objects');
  expect((await contentOf(ns)).map(({ id, body }) => [id, body])).toEqual([
    ['1', { key: 1, n: 2 }],
    ['b', { key: 'b' }],
  ]);
});

test('plain records without --id-field are refused, and not stored without their fields', async () => {
  expect((await sh(`echo '{"id":"a","name":"Ada"}' | agentstate import plain`)).err).toContain('--id-field');
  expect(await contentOf('plain')).toEqual([]);
});

test('the knowledge graph leaves in the format in which it came', async () => {
  const lines = [
    { type: 'entity', name: 'Ada', entityType: 'person', observations: ['likes tea'] },
    { type: 'relation', from: 'Ada', to: 'Ada', relationType: 'knows' },
  ].map((line) => `${JSON.stringify(line)}\n`);
  await writeFile(path.join(folder, 'memory.jsonl'), lines.join(''));
  await sh('agentstate mcp --ns graph --import memory.jsonl; agentstate mcp --ns graph --export out.jsonl');
  expect(await readFile(path.join(folder, 'out.jsonl'), 'utf8')).toBe(lines.join(''));
});
