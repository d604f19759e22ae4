/** Goal: diff, fork and merge follow docs/reference/time.md. Method: one example per rule, through the SDK. */
import { randomBytes } from 'node:crypto';
import { createSigner } from 'fast-jwt';
import { LIMITS } from '#contracts';
import { Client, type Namespace } from '../../sdks/typescript/client/src';
import { Scratch } from '../../tools/launcher/scratch';
import type { ServerProcess } from '../../tools/launcher/server-process';
import { until } from '../../tools/launcher/until';

const key = randomBytes(32);
const sign = createSigner({ key, kid: 'active', expiresIn: 3_600_000 });
const scratch = new Scratch();
let server: ServerProcess;
let main: Namespace;
let fork: Namespace;
let examples = 0;

function clientWith(grants: Record<string, unknown> = {}): Client {
  const token = sign({ ns: '*', ops: ['GET', 'PUT', 'DELETE'], ...grants });
  return new Client(server.url, { token, retry: { maxRetries: 0 } });
}

const configure = ({ name }: Namespace, body: object) =>
  clientWith({ ns: 'admin://global', ops: ['ADMIN'] }).request('PUT', `/admin/namespaces/${name}`, { body });

beforeAll(async () => {
  const environment = {
    CAP_KEY_ACTIVE: key.toString('base64'),
    REGION: 'eu',
  };
  server = await scratch.start({ dataDir: await scratch.folder(), environment });
});
afterAll(() => scratch.clear());
beforeEach(() => {
  main = clientWith({ sub: 'planner' }).namespace(`main-${++examples}`);
  fork = clientWith().namespace(`the-fork-${examples}`);
});

/** `null` deletes an object. */
const write = (ns: Namespace, bodies: Record<string, unknown>) =>
  ns.batch(
    Object.entries(bodies).map(([id, body]) =>
      body === null ? { op: 'delete', id } : { op: 'put', id, body },
    ),
  );
const bodiesOf = async (ns: Namespace) =>
  Object.fromEntries((await ns.list().all()).map(({ id, body }) => [id, body]));
const fails = (call: Promise<unknown>, code: string) => expect(call).rejects.toMatchObject({ code });

async function fill(ns: Namespace, count: number, body: unknown, perBatch = 128): Promise<void> {
  const operations = Array.from({ length: count }, (_, at) => ({ op: 'put', id: `${at}`, body }) as const);
  while (operations.length > 0) await ns.batch(operations.splice(0, perBatch));
}

describe('a diff', () => {
  it('compares content, and keeps both states fixed over its pages', async () => {
    const { commit_seq: from } = await write(main, { a: 1, b: 1, same: 1 });
    await write(main, { a: 2, b: null, c: 1, same: 1 });
    const found: unknown[] = [];
    for await (const { id, change, before, after } of main.diff({ from, pageSize: 1 })) {
      found.push([id, change, before && before.body, after && after.body]);
      await write(main, { c: 9, later: 1 });
    }
    expect(found).toEqual([
      ['a', 'changed', 1, 2],
      ['b', 'removed', 1, null],
      ['c', 'added', null, 1],
    ]);
  });

  it('names the invalid parameter', async () => {
    await expect(main.diff({}).all()).rejects.toThrow('from_seq: is missing');
    await expect(main.diff({ from: 0, to: 1e9 }).all()).rejects.toThrow('to_seq: is higher');
    await expect(main.diff({ from: 'yesterday' }).all()).rejects.toThrow('from: must be');
    await expect(main.diff({ from: 0, cursor: 'x' }).all()).rejects.toThrow('cursor: ');
  });
});

describe('a fork', () => {
  it('has the versions of that moment, and its own history', async () => {
    const object = await main.put({
      id: 'a',
      body: { n: 1 },
      ttl_seconds: 600,
      attempts: 2,
      not_before: '2100-01-01T00:00:00Z',
    });
    await write(main, { a: null, b: 1 });
    const { commit_seq, at_seq } = await main.fork(fork.name, { atSeq: object.commit_seq });
    expect(await fork.list({ atSeq: commit_seq }).all()).toEqual([{ ...object, ns: fork.name }]);
    expect(await fork.timeline()).toMatchObject({
      oldest: { commit_seq },
      forked_from: { ns: main.name, at_seq },
    });
    await fails(fork.list({ atSeq: at_seq }).all(), 'compacted');
    const patched = await fork.patch('a', { body: { m: 2 } }, { ifMatch: object.commit_seq });
    expect(patched).toMatchObject({ body: { n: 1, m: 2 }, attempts: 2, created_at: object.created_at });
    expect(await bodiesOf(main)).toEqual({ b: 1 });
  });

  it('needs an empty target, except for a retry', async () => {
    await write(main, { a: 1 });
    const once = () => main.fork(fork.name, { idempotencyKey: 'once' });
    const [first, second] = await Promise.all([once(), once()]);
    expect(second).toEqual(first);
    await fails(main.fork(fork.name), 'namespace_not_empty');
    await fork.deleteAll();
    await fails(clientWith({ ops: ['GET', 'PUT'] }).fork(main.name, fork.name), 'operation_denied');
    expect(await main.fork(fork.name)).toMatchObject({ objects: 1 });
  });

  it('respects the quota of its target', async () => {
    await write(main, { a: 1, b: 1 });
    await configure(fork, { quota: { objects: 1 } });
    await fails(main.fork(fork.name), 'quota_exceeded');
    expect(await fork.count()).toBe(0);
  });
});

describe('a merge', () => {
  beforeEach(async () => {
    await write(main, { a: 1, b: 1, c: 1 });
    await main.fork(fork.name);
  });

  it('applies each change of the fork once, and keeps those of the origin', async () => {
    await write(fork, { a: 2, b: null, d: 1, both: 1 });
    await write(main, { c: 2, both: 1 });
    const merged = await main.merge(fork.name, { idempotencyKey: 'once' });
    expect(merged).toMatchObject({ added: 1, changed: 1, removed: 1, conflicts: 0 });
    expect(await main.get('a')).toMatchObject({ commit_seq: merged.commit_seq, by: 'planner' });
    expect(await main.merge(fork.name, { idempotencyKey: 'once' })).toEqual(merged);
    await write(main, { d: null });
    await write(fork, { a: 3 });
    await main.merge(fork.name);
    expect(await bodiesOf(main)).toEqual({ a: 3, both: 1, c: 2 });
  });

  it.each([
    ['ours', { a: 'ours', c: 2, d: 'ours' }],
    ['theirs', { b: 'theirs', c: 2, d: 'theirs' }],
  ] as const)('reports conflicts, until %s resolves them', async (onConflict, expected) => {
    await write(main, { a: 'ours', b: null, d: 'ours' });
    await write(fork, { a: null, b: 'theirs', c: 2, d: 'theirs' });
    await expect(main.merge(fork.name)).rejects.toMatchObject({
      status: 409,
      conflicts: [
        { id: 'a', base: { body: 1 }, ours: { body: 'ours' }, theirs: null },
        { id: 'b', ours: null, theirs: { body: 'theirs' } },
        { id: 'd', base: null },
      ],
    });
    expect(await bodiesOf(main)).toMatchObject({ c: 1 });
    expect(await main.merge(fork.name, { onConflict })).toMatchObject({ conflicts: 3 });
    expect(await main.merge(fork.name)).toMatchObject({ added: 0, changed: 0, removed: 0 });
    expect(await bodiesOf(main)).toEqual(expected);
  });

  it('keeps the error small if the conflicting objects are large', async () => {
    await fill(main, 6, 'x'.repeat(1e6), 1);
    await fill(fork, 6, '1');
    await expect(main.merge(fork.name)).rejects.toMatchObject({ problem: { conflict_count: 6 } });
  });

  it('applies 10,000 changes at one position, and none of 10,001', async () => {
    await fill(fork, LIMITS.mergedChanges + 1, '1');
    await fails(main.merge(fork.name), 'payload_too_large');
    await fork.delete('0');
    const { commit_seq: atSeq } = await main.merge(fork.name);
    expect([await main.count({}, { atSeq: atSeq - 1 }), await main.count()]).toEqual([3, 10_003]);
  });

  it('needs a fork, its history, and the lease of a fenced write', async () => {
    await fails(fork.merge(main.name), 'invalid_request');
    await write(fork, { a: 2 });
    await fails(main.merge(fork.name, { lease: { key: 'k', token: 1 } }), 'fence_stale');
    await configure(fork, { history_retention_seconds: 1 });
    await write(fork, { a: 3 });
    await until('the compaction', async () => (await fork.history('a').all()).length === 1);
    await fails(main.merge(fork.name), 'compacted');
  });
});

it('authorizes both namespaces, and each operation', async () => {
  await write(main, { a: 1 });
  await fails(clientWith({ ops: ['GET'] }).fork(main.name, fork.name), 'operation_denied');
  await fails(clientWith({ ops: ['PUT'] }).fork(main.name, fork.name), 'operation_denied');
  await fails(main.fork('admin://nodes'), 'namespace_denied');
  await main.fork(fork.name);
  await fork.delete('a');
  for (const { name: ns } of [main, fork]) {
    const client = clientWith({ ns });
    await fails(client.fork(main.name, fork.name), 'namespace_denied');
    await fails(client.diff(main.name, { with: fork.name }).all(), 'namespace_denied');
    await fails(client.merge(main.name, fork.name), 'namespace_denied');
  }
  for (const ops of [
    ['GET', 'PUT'],
    ['GET', 'DELETE'],
    ['PUT', 'DELETE'],
  ])
    await fails(clientWith({ ops }).merge(main.name, fork.name), 'operation_denied');
});

it('refuses to merge data out of a region pin', async () => {
  await configure(fork, { regions: ['eu'] });
  await main.fork(fork.name);
  await fails(main.merge(fork.name), 'region_not_allowed');
});

it('audits a fork as a write to its target', async () => {
  await configure(fork, { audit: 'writes' });
  await main.fork(fork.name);
  await until('the audit line', () => new RegExp(`/fork".*"ns":"${fork.name}"`).test(server.output));
});

it('names forks in the receipt of an erasure, and never replaces a receipt', async () => {
  await write(main, { ada: 1 });
  await main.fork(fork.name);
  const [{ receipt }, ofFork] = await Promise.all([
    main.erase({}, { wait: true }),
    fork.erase({}, { wait: true }),
  ]);
  expect(receipt?.forks).toEqual([fork.name]);
  expect(await fork.history('ada').all()).toEqual([]);
  await fails(main.fork(fork.name), 'namespace_not_empty');
  const copy = `${fork.name}-copy`;
  await fork.fork(copy);
  await clientWith().namespace(copy).fork(fork.name);
  expect(await fork.erasure(ofFork.id)).toEqual({ ...ofFork, receipt: { ...ofFork.receipt, forks: [copy] } });
});
