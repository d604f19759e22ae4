/**
 * Goal: no request about one namespace takes a snapshot from another, and an erasure leaves none of its data in one.
 * Method: a real node over a simulated disk, whose snapshots are read back.
 */
import { type Command, commitSeq, type ErasureFilter, type ErasureStatus, type Operation } from '#contracts';
import {
  DEFAULT_GROUP,
  isComplete,
  NO_SETTINGS,
  type NamespaceSettings,
  type SnapshotRecord,
} from '#replication';
import { storedName } from '#snapshots';
import { sha256 } from '../state-replay';
import { LoneNode, SNAPSHOT_FOLDER, type NodeRun } from './lone-node';

const SEED = 31;
const [NS, OTHER] = ['agent://people', 'agent://bank'];
const [SECRET, KEPT] = ['~secret~', '~kept~'];
const ELSEWHERE = { replicas: 2 };
const WAIT = { timeoutMs: 60_000 };

jest.setTimeout(120_000);

let host: LoneNode;
let run: NodeRun;
let taken: SnapshotRecord;

const drive = async <Value>(work: Promise<Value>): Promise<Value> => (await host.drive(work)) as Value;
const floor = (): number | undefined => run.log.state(DEFAULT_GROUP)?.floorIndex;

async function write(command: Command): Promise<number> {
  const outcome = await drive(run.node.engine.write(command as never, WAIT));
  if (outcome.kind === 'rejected') throw new Error(outcome.detail);
  return outcome.commitSeq;
}

const put = (ns: string, user: string): Promise<number> =>
  write({
    ...{ kind: 'write', ns },
    operations: [{ op: 'put', id: user, type: 'object', bodyJson: '1', tags: { user }, parents: [] }],
  });

async function until<Value>(look: () => Promise<Value | undefined>): Promise<Value> {
  for (let round = 0; round < 1_000; round++) {
    const found = await drive(look());
    if (found !== undefined) return found;
    host.passTime(250);
    await drive(new Promise((resolve) => setImmediate(resolve)));
  }
  throw new Error(`it never happened; warnings: ${host.warnings.join()}`);
}

async function configure(ns: string, settings: Partial<NamespaceSettings>): Promise<void> {
  const { namespaces } = run.node.engine;
  await drive(namespaces.set(ns, { ...NO_SETTINGS, ...settings }));
  await until(async () => {
    const view = await namespaces.get(ns);
    return view?.movingTo === undefined && view?.isErasing === false ? true : undefined;
  });
}

const start = (filter: ErasureFilter): Promise<number> =>
  write({ kind: 'erasure', ns: NS, filter, digestsKeys: true, coversStreams: true });

async function statusOf(id: number): Promise<ErasureStatus | undefined> {
  const { outcome } = await run.node.engine.read(
    { kind: 'erasure', ns: NS, id },
    { ...WAIT, consistency: { kind: 'linearizable' } },
  );
  return outcome.kind === 'erasure' ? outcome.erasure : undefined;
}

const receiptOf = (id: number): Promise<ErasureStatus> =>
  until(async () => {
    const status = await statusOf(id);
    return status?.state === 'done' ? status : undefined;
  });

/** Returns the rows of the snapshots as text. */
async function textOf(records: readonly SnapshotRecord[]): Promise<string> {
  let text = '';
  const add = (bytes: Uint8Array) => Promise.resolve(void (text += Buffer.from(bytes).toString('latin1')));
  for (const { snapshotId, parts } of records)
    for (const part of parts)
      expect(await drive(run.archive.read(snapshotId, part, sha256, add))).toBe('intact');
  return text;
}

async function expectErased(): Promise<void> {
  const records = run.archive.records();
  expect(records[0]?.snapshotId).toBe(taken.snapshotId);
  expect((await textOf(records)).includes(SECRET)).toBe(false);
  for (const kept of [KEPT, 'balance']) expect(await textOf(records.slice(0, 1))).toContain(kept);
  expect(host.disk.list(SNAPSHOT_FOLDER)).toHaveLength(1 + records.flatMap(({ parts }) => parts).length);
  expect(host.disk.files().filter((path) => Buffer.from(host.disk.contents(path)).includes(SECRET))).toEqual(
    [],
  );
  expect(host.warnings).toEqual([]);
}

async function begin(hasCheckpoints: boolean): Promise<void> {
  host = new LoneNode(SEED, 4_096, { snapshotPolicy: { intervalMs: 0, keep: 1, logBytes: 1e9 } });
  host.hasCheckpoints = hasCheckpoints;
  run = await drive(host.boot());
  await put(OTHER, 'balance');
  for (const user of [SECRET, KEPT]) await put(NS, user);
  taken = await drive(run.node.engine.snapshots.take('auto'));
  await put(OTHER, 'later');
  expect(taken.parts[1]?.checkpoint !== undefined).toBe(hasCheckpoints);
}

test.each<[string, () => Promise<unknown>]>([
  ['a pin of a name that was never written', () => configure('new', { regions: ['local'] })],
  ['a pin that excludes no node', () => configure(NS, { regions: ['local'] })],
  ['a move without a pin', () => configure(NS, ELSEWHERE)],
  ['the removal of settings', () => configure(NS, ELSEWHERE).then(() => configure(NS, {}))],
  ['an erasure that matches nothing', async () => receiptOf(await start({ prefix: 'nobody' }))],
  [
    'an erasure that matches nothing after a move',
    async () => {
      await configure(NS, ELSEWHERE);
      await receiptOf(await start({ prefix: 'nobody' }));
    },
  ],
])('%s keeps the snapshot and the log after it', async (_, request) => {
  await begin(false);
  await request();
  expect(run.archive.records()).toEqual([taken]);
  expect(floor()).toBeLessThanOrEqual(taken.parts[1]!.index);
});

describe('a checkpoint', () => {
  const verified = (at: number) =>
    until(() => Promise.resolve(run.archive.records().at(at)?.parts[1]?.digest || undefined));
  beforeEach(() => begin(true));

  test('keeps its digest and the log after it, if an erasure changes none of its rows', async () => {
    const digest = await verified(0);
    await receiptOf(await start({ prefix: 'nobody' }));
    expect(floor()).toBeLessThanOrEqual(taken.parts[1]!.index);
    await put(NS, 'newcomer');
    await receiptOf(await start({ prefix: 'newcomer' }));
    const part = run.archive.records()[0]?.parts[1];
    expect(part).toMatchObject({ digest, checkpoint: { generation: 1 } });
    expect(part?.revision).toBeUndefined();
  });

  test('is written once for an erasure, and the base not at all', async () => {
    await receiptOf(await start({ tags: { user: SECRET } }));
    expect(run.archive.records().map(({ parts }) => parts[1]?.checkpoint?.generation)).toEqual([1, 0]);
  });

  test('is verified after a restart, and displaces no other snapshot if it is corrupt', async () => {
    await verified(0);
    const { snapshotId, parts } = await drive(run.node.engine.snapshots.take('auto'));
    await host.crash(false);
    host.disk.corrupt(`${SNAPSHOT_FOLDER}/${storedName(snapshotId, parts[1]!)}`, 60, 0x20);
    run = await drive(host.boot());
    await until(() => Promise.resolve(run.archive.records().at(-1)?.parts[1]?.isCorrupt));
    expect(run.archive.records().map(isComplete)).toEqual([true, false]);
  });

  test('is not corrupt if it is deleted during a read', async () => {
    const deleteAll = () => run.archive.retain(() => false);
    expect(await drive(run.archive.read(taken.snapshotId, taken.parts[1]!, sha256, deleteAll))).toBe('gone');
  });
});

describe.each(['rows', 'checkpoints'])('an erasure in %s', (form) => {
  beforeEach(() => begin(form === 'checkpoints'));
  const filter = { tags: { user: SECRET } };

  test('rewrites the snapshot, and reports the moments that it costs', async () => {
    const { givenUp } = await receiptOf(await start(filter));
    await expectErased();
    const toMs = run.archive.records()[1]?.createdMs;
    expect(givenUp).toEqual([{ kind: 'roll_forward', group: DEFAULT_GROUP, fromMs: taken.createdMs, toMs }]);
  });

  const REFUSED = { id: 'new', ifMatch: commitSeq(1) };
  const REFUSED_PUT = {
    op: 'put',
    type: 'object',
    bodyJson: '"REFUSED"',
    tags: { user: 'new' },
    parents: [],
    ...REFUSED,
  } as const;
  const patchJson = '{"body":"REFUSED","tags":{"user":"new"}}';

  test.each<[string, Operation, ErasureFilter, boolean]>([
    ['put', REFUSED_PUT, { tags: { user: 'new' } }, false],
    [
      'patch',
      { op: 'patch', format: 'merge', patchJson, limitBytes: 100, ...REFUSED },
      { tags: { user: 'new' } },
      false,
    ],
    ['put before a move', REFUSED_PUT, { prefix: 'new' }, true],
  ])('removes a refused %s from the log, but only if it matches', async (_, operation, matching, moves) => {
    const isOnDisk = (): boolean =>
      host.disk.files().some((path) => Buffer.from(host.disk.contents(path)).includes('REFUSED'));
    await expect(write({ kind: 'write', ns: NS, operations: [operation] })).rejects.toThrow('does not exist');
    if (moves) await configure(NS, ELSEWHERE);
    await receiptOf(await start({ prefix: 'nobody' }));
    expect(isOnDisk()).toBe(true);
    await receiptOf(await start(matching));
    expect(isOnDisk()).toBe(false);
  });

  test('reaches the parts of an earlier group', async () => {
    await configure(NS, ELSEWHERE);
    const { givenUp } = await receiptOf(await start(filter));
    await expectErased();
    expect(givenUp).toMatchObject([1, 2].map((group) => ({ kind: 'roll_forward', group })));
  });

  test('removes its filter from snapshots that were taken while it ran, also beside another erasure', async () => {
    const ids = [await start(filter), await start({ prefix: SECRET })];
    await until(async () => {
      await run.node.engine.snapshots.take();
      return (await statusOf(ids[0]!))?.nodes[0]?.erasedMs;
    });
    for (const id of ids) await receiptOf(id);
    await expectErased();
  });

  test('continues after a power loss while it rewrites a part', async () => {
    const id = await start(filter);
    host.disk.inject = ({ kind, path }) => {
      if (kind === 'rename' && path.startsWith(`${SNAPSHOT_FOLDER}/${taken.snapshotId}`)) isRenaming = true;
      return undefined;
    };
    let isRenaming = false;
    while (!isRenaming) {
      host.passTime(50);
      await new Promise((resolve) => setImmediate(resolve));
      host.disk.runNext();
    }
    await host.crash(true);
    run = await drive(host.boot());
    await receiptOf(id);
    await expectErased();
  });

  test('deletes only a part that is corrupt', async () => {
    const { snapshotId, createdMs } = taken;
    host.disk.corrupt(`${SNAPSHOT_FOLDER}/${storedName(snapshotId, taken.parts[1]!)}`, 60, 0x20);
    const { givenUp } = await receiptOf(await start(filter));
    expect(givenUp?.[0]).toEqual({
      kind: 'snapshot',
      group: DEFAULT_GROUP,
      fromMs: createdMs,
      toMs: createdMs,
      snapshotId,
    });
    expect(run.archive.records()[0]?.parts).toEqual([taken.parts[0]]);
  });
});
