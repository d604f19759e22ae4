import { cpSync, readFileSync, readdirSync } from 'node:fs';
import path from 'node:path';
import { COMMAND_LEVEL } from '#replication';
import { Scratch } from '../../tools/launcher/scratch';
import { agentstate, dumped } from '../launcher/agentstate';
import { Client, type StoredObject } from '../launcher/client';
import { listSnapshots } from '../launcher/restores/snapshots';

const FIXTURES = path.join(__dirname, '../fixtures/data-formats');
const VERSIONS = readdirSync(FIXTURES).sort((a, b) => Number(a) - Number(b));

interface Identity {
  readonly format: number;
  readonly founders: readonly { readonly commandLevel?: number }[];
}

const identityIn = (dataDir: string): Identity =>
  JSON.parse(readFileSync(path.join(dataDir, 'node.json'), 'utf8')) as Identity;
const [LATEST, ...EARLIER] = VERSIONS.map((one) => identityIn(path.join(FIXTURES, one, 'data'))).reverse();

/** Goal: a change of the stored commands can't be released without a new format, which all earlier releases refuse. */
test('the latest stored folder has the commands of this build, and a format of its own', () => {
  expect(LATEST?.founders[0]?.commandLevel).toBe(COMMAND_LEVEL);
  for (const { format } of EARLIER) expect(format).toBeLessThan(LATEST!.format);
});

interface Expected {
  readonly ns: string;
  readonly snapshot_id: string;
  readonly in_snapshot: readonly StoredObject[];
  readonly objects: readonly StoredObject[];
  readonly history: readonly object[];
  readonly lease_token: number;
  readonly other: { readonly ns: string; readonly objects: readonly StoredObject[] };
  readonly reads?: Readonly<Record<string, object>>;
}

const bodies = (...objects: readonly StoredObject[]): Record<string, unknown> =>
  Object.fromEntries(objects.map(({ id, body }) => [id, body]));

/** The objects in a data folder, except those of runs, which `reads` checks. */
const stored = async (dataDir: string): Promise<Record<string, unknown>> =>
  Object.fromEntries(Object.entries(await dumped(dataDir)).filter(([id]) => !id.startsWith('runs/')));

/**
 * Goal: a data folder of every earlier version can be opened with all its data. Method: stored folders that
 * `fixtures/write-data-folder.mjs` created with the version of their time.
 */
describe.each(VERSIONS)('data format %s', (version) => {
  const scratch = new Scratch();
  afterEach(() => scratch.clear());
  const folder = path.join(FIXTURES, version);
  const expected = JSON.parse(readFileSync(path.join(folder, 'expected.json'), 'utf8')) as Expected;
  const copy = async (): Promise<string> => {
    const dataDir = path.join(await scratch.folder(), 'data');
    cpSync(path.join(folder, 'data'), dataDir, { recursive: true });
    return dataDir;
  };

  test('a node starts on it, returns its data, and accepts writes', async () => {
    // The stored history is older than the default retention.
    const environment = { HISTORY_RETENTION_SECONDS: '315360000' };
    const dataDir = await copy();
    const server = await scratch.start({ dataDir, environment });
    expect(identityIn(dataDir).format).toBe(LATEST?.format);
    for (const [request, response] of Object.entries(expected.reads ?? {}))
      expect(await (await fetch(server.url + request)).json()).toMatchObject(response);
    const client = new Client(server.url, expected.ns);
    expect((await client.list()).body).toEqual(expected.objects);
    expect((await new Client(server.url, expected.other.ns).list()).body).toEqual(expected.other.objects);
    const history = await fetch(`${server.url}/v1/${encodeURIComponent(expected.ns)}/objects/tagged/history`);
    expect(await history.json()).toEqual(expected.history);
    const lease = await fetch(`${server.url}/v1/${encodeURIComponent(expected.ns)}/lease/acquire`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ key: 'lock', owner: 'another', ttl: 10 }),
    });
    expect(((await lease.json()) as { token: number }).token).toBeGreaterThan(expected.lease_token);
    // The schedule may have added another snapshot by now.
    expect((await listSnapshots(server.url)).map((snapshot) => snapshot.snapshot_id)).toContain(
      expected.snapshot_id,
    );
    const newest = Math.max(...expected.objects.map((object) => object.commit_seq));
    expect((await client.put('new', { body: 1 })).body.commit_seq).toBeGreaterThan(newest);
    expect(await server.stop()).toEqual({ code: 0, signal: null });
  });

  test('the commands for a stopped node read and restore it', async () => {
    const dataDir = await copy();
    const { objects, other, snapshot_id: snapshotId } = expected;
    expect(await stored(dataDir)).toEqual(bodies(...objects, ...other.objects));
    expect(await agentstate(['wal', 'verify', '--data-dir', dataDir])).toMatchObject({ code: 0 });
    expect(await agentstate(['snapshot', 'verify', '--data-dir', dataDir])).toMatchObject({ code: 0 });
    const restore = ['restore', '--data-dir', dataDir, '--snapshot-id', snapshotId, '--yes'];
    expect(await agentstate([...restore, '--to', 'latest'])).toMatchObject({ code: 0, err: '' });
    expect(await stored(dataDir)).toEqual(bodies(...objects, ...other.objects));
    expect(await agentstate(restore)).toMatchObject({ code: 0, err: '' });
    expect(await stored(dataDir)).toEqual(bodies(...expected.in_snapshot, ...other.objects));
  });

  test('its exported snapshot can be imported and restored', async () => {
    const dataDir = path.join(await scratch.folder(), 'data');
    const from = path.join(folder, 'exported.snapshot');
    const imported = await agentstate(['snapshot', 'import', '--data-dir', dataDir, '--from', from]);
    expect(imported).toMatchObject({ code: 0, err: '', out: `${expected.snapshot_id}\n` });
    const args = ['restore', '--data-dir', dataDir, '--snapshot-id', expected.snapshot_id, '--yes'];
    expect(await agentstate(args)).toMatchObject({ code: 0, err: '' });
    expect(await stored(dataDir)).toEqual(bodies(...expected.in_snapshot, ...expected.other.objects));
  });
});
