/**
 * Goal: the versions of an object store a large member once, and still have all their bytes after each collection, erasure and
 * crash. Method: applies the same log to a state in memory and to one with value files, and compares their rows.
 */
import { cpSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { groupId } from '#contracts';
import { StateCorruption } from '#replication';
import { nextRowErasure, readNamespace, Rules, type StateReader } from '#state-machine';
import {
  claimRuns,
  MeteredGroup,
  propertyRuns,
  replay,
  reportRuns,
  seededRandom,
  sendRun,
  sha256,
  startAndWait,
} from '#testkit';
import { filesIn, numbers, until, valueOf } from '../../testing/large-values';
import { RocksCheckpoints } from '../rocks-checkpoints';
import { RocksStateStores } from '../rocks-state-stores';
import { VALUE_RANGES } from './reference';
import { ALL_ROWS } from './shared-copy';
import type { ValueStateStore } from './value-state-store';

jest.setTimeout(120_000);
const GROUP = groupId(1);
const NS = 'agent://demo';
const TEXT_BYTES = 10_000;
/** With its quotes. */
const MEMBER_BYTES = TEXT_BYTES + 2;
const VALUE_FILES = /values-\w+\.blob$/;

let root: string;
let stores: RocksStateStores;
let store: ValueStateStore;
let checkpoints: RocksCheckpoints;
let group: MeteredGroup;

async function open(): Promise<void> {
  stores = new RocksStateStores({ folder: join(root, 'groups') });
  store = (await stores.open(GROUP)) as ValueStateStore;
}

beforeEach(async () => {
  root = mkdtempSync(join(tmpdir(), 'value-splitter-'));
  checkpoints = new RocksCheckpoints({ statesFolder: join(root, 'groups') });
  group = new MeteredGroup();
  group.succeed({ kind: 'rules', version: Rules.budget });
  await open();
});
afterEach(async () => {
  await store.close();
  rmSync(root, { recursive: true });
});

/** A text that doesn't compress, so a search of the files finds it. */
const textOf = (number: number, bytes = TEXT_BYTES): string =>
  Buffer.from(valueOf(number, bytes)).toString('base64').slice(0, bytes);

function copiesOf(text: string, pattern = VALUE_FILES): number {
  const contents = filesIn(root, pattern).map((path) => readFileSync(path, 'latin1'));
  return contents.join().split(text.slice(0, 64)).length - 1;
}

function put(id: string, body: unknown, ns = NS): void {
  const operation = {
    op: 'put',
    id,
    type: 't',
    bodyJson: JSON.stringify(body),
    tags: {},
    parents: [],
  } as const;
  group.succeed({ kind: 'write', ns, operations: [operation] });
}

function dropHistory(): void {
  group.nowMs += 10;
  group.succeed({ kind: 'compact', retentionMs: 1, retentionCommits: 0, limit: 100_000 });
}

function erase(prefix: string): void {
  group.succeed({ kind: 'erasure', ns: NS, filter: { prefix }, digestsKeys: true });
  const next = () => nextRowErasure(group.store, readNamespace(group.store, NS)!.number);
  for (let due = next(); due; due = next())
    group.succeed({ kind: 'erasureStep', ns: NS, id: due.erasure.id, limit: 1_000, limitBytes: 1e8 });
}

const applyLog = () => replay(store, { entries: group.log, timesMs: [] }, [100]);
const valueKeys = () => [...store.pages(Infinity)].flat().map(([key]) => key);

/** Doesn't wait until the mover has a full batch. */
async function applyAndMove(): Promise<void> {
  applyLog();
  await store['mover'].move(valueKeys());
}

const digestsOf = (state: StateReader): string[] =>
  Array.from(state.scan(ALL_ROWS), (row) => sha256(Buffer.concat(row)));
const expectSameRows = () => expect(digestsOf(store)).toEqual(digestsOf(group.store));

async function digestsIn(checkpoint: string): Promise<string[]> {
  const opened = await checkpoints.open(checkpoint);
  try {
    return digestsOf(opened.state);
  } finally {
    await opened.close();
  }
}

async function copyTables(): Promise<void> {
  const next = await stores.begin(GROUP);
  next.store.write({ puts: [...next.rowsFrom!(store)], deletes: [] });
  await next.install();
  await store.close();
  await next.cleanUp();
  store = next.store as ValueStateStore;
}

test.each(['together', 'one by one'])(
  'the input of a run is stored once, if its versions move %s',
  async (how) => {
    const moveIfApart = () => (how === 'together' ? undefined : applyAndMove());
    const ids = numbers(0, 3).map((number) => `run-${number}`);
    for (const [number, id] of ids.entries()) {
      sendRun(group, NS, { id, inputJson: JSON.stringify(textOf(number)) });
      await moveIfApart();
      for (const sleep of ['a', 'b', 'c']) {
        const [run] = claimRuns(group, NS, id);
        await moveIfApart();
        startAndWait(group, run!, [{ type: 'sleep', name: sleep, delayMs: 1_000 }]);
        await moveIfApart();
        group.nowMs += 2_000;
        group.expireDue();
      }
      reportRuns(group, claimRuns(group, NS, id), { end: { type: 'done', outputJson: '1' } });
    }
    await applyAndMove();
    expect(group.objects(NS, 'runs/run/').map(({ body }) => body['status'])).toEqual(ids.map(() => 'done'));
    expect(store.files.bytes).toBe(ids.length * MEMBER_BYTES);
    await store.close();
    await open();
    expectSameRows();
  },
);

test('the mover shares a compressed member automatically', async () => {
  const text = numbers(0, 2_000).join(' is followed by ');
  for (const step of numbers(0, 20)) put('a', { step, text });
  applyLog();
  await until(() => valueKeys().every((key) => store.referenceIn(key, store.tables.get(key)!)));
  expect(store.files.bytes).toBeLessThan(text.length / 3);
  expectSameRows();
});

test('other objects share their members from the second version on, also beside large ones that change', async () => {
  for (const step of numbers(0, 6)) {
    const small = numbers(0, 30).map(
      (at) => [`field ${at}`, textOf(1_000 * step + at + 1_000, 100)] as const,
    );
    put('a', {
      first: textOf(0),
      ...Object.fromEntries(small),
      changing: textOf(10 + step),
      last: [textOf(1, 3_000)],
    });
    await applyAndMove();
  }
  expect([0, 1, 15].map((number) => copiesOf(textOf(number)))).toEqual([2, 2, 1]);
  expectSameRows();
});

test('an object that changes entirely stays whole, until a member stays the same', async () => {
  for (const number of [0, 1, 2, 3, 3, 3]) {
    put('a', { text: textOf(number) });
    await applyAndMove();
  }
  const parts = valueKeys().map((key) => store.referenceIn(key, store.tables.get(key)!)?.parts.length);
  expect(parts).toEqual([1, 3, 1, 1, 3, 3]);
});

test('an object that has changed entirely many times is scanned rarely, and still shares a member that stays', async () => {
  for (const step of numbers(0, 40)) put('a', { text: textOf(Math.min(step, 10)) });
  await applyAndMove();
  expect(copiesOf(textOf(10))).toBeGreaterThan(2);
  expect(copiesOf(textOf(10))).toBeLessThanOrEqual(16);
  expectSameRows();
});

test('objects and namespaces share nothing, and neither do members with equal checksums', async () => {
  for (const step of numbers(0, 3))
    for (const [id, ns] of [
      ['a', NS],
      ['b', NS],
      ['a', 'other'],
    ] as const)
      put(id, { step, text: textOf(0) }, ns);
  expect(crc32('plumless')).toBe(crc32('buckeroo'));
  for (const word of ['plumless', 'buckeroo', 'plumless']) {
    put('c', { text: textOf(1) + word });
    await applyAndMove();
  }
  put('c', { text: `${textOf(1)}buckeroo` });
  await applyAndMove();
  expect([copiesOf(textOf(0)), copiesOf(textOf(1))]).toEqual([3, 4]);
  expectSameRows();
});

describe('a collection', () => {
  const kept = numbers(0, 60);
  const putKept = (step: number) =>
    kept.forEach((number) => put(`kept-${number}`, { step, text: textOf(number) }));
  const isCollected = () => store.files.bytes === kept.length * MEMBER_BYTES;
  /** The collector runs in the background, so a test resumes it only after it has installed its spies. */
  const resumeCollector = () => (store['collector'].isPaused = false);

  /** Leaves one file. Half of it is dead, and the first version of each other piece is deleted. */
  beforeEach(async () => {
    store['collector'].isPaused = true;
    const dropped = numbers(100, 160);
    jest.spyOn(store['mover'], 'add').mockReturnValue();
    putKept(0);
    putKept(1);
    for (const number of dropped) put(`dropped-${number}`, { text: textOf(number) });
    await applyAndMove();
    for (const number of dropped) put(`dropped-${number}`, {});
    dropHistory();
    for (const step of numbers(2, 8)) putKept(step);
    await applyAndMove();
    expect(store.files.sizes.size).toBe(1);
  });

  test('counts and copies a shared piece once, although its rows move in several batches', async () => {
    resumeCollector();
    await until(isCollected);
    expectSameRows();
  });

  test('loses no version that is written behind its pass', async () => {
    const mover = store['mover'];
    const emptying = mover.emptying.bind(mover);
    const pages = store.pages.bind(store);
    jest.spyOn(mover, 'emptying').mockImplementationOnce((files, pass) =>
      emptying(files, async () => {
        const passed = [...pages(Infinity)];
        const earlier = new Set(valueKeys().map(String));
        putKept(8);
        applyLog();
        await mover.move(valueKeys().filter((key) => !earlier.has(String(key))));
        jest.spyOn(store, 'pages').mockImplementationOnce(function* () {
          yield* passed;
        });
        await pass();
      }),
    );
    resumeCollector();
    await until(isCollected);
    expectSameRows();
  });

  test.each(['append', 'remove'] as const)('loses nothing in a crash after the first %s', async (method) => {
    await store.flush();
    const { files } = store;
    const crashed = join(root, 'crashed');
    const original = files[method].bind(files) as (argument: unknown) => Promise<never>;
    const spy = jest.spyOn(files, method).mockImplementationOnce(async (argument: unknown) => {
      const result = await original(argument);
      cpSync(files.folder, crashed, { recursive: true });
      return result;
    });
    resumeCollector();
    await until(() => spy.mock.results.length > 0);
    // A failure in the spy would otherwise only be a warning of the collector's job.
    await spy.mock.results[0]!.value;
    await store.close();
    rmSync(files.folder, { recursive: true });
    renameSync(crashed, files.folder);
    await open();
    expectSameRows();
    await until(isCollected);
    expectSameRows();
  });
});

test('an erasure wipes a shared piece once no checkpoint has it, and spares the pieces of other rows', async () => {
  const checkpoint = join(root, 'checkpoint');
  for (const step of numbers(0, 3))
    for (const number of [0, 1])
      put(`object-${number}`, { note: textOf(10 * step + number + 10, 64), text: textOf(number) });
  await applyAndMove();
  await store.checkpoint(checkpoint);
  const before = digestsOf(store);
  dropHistory();
  erase('object-0');
  await applyAndMove();
  await copyTables();
  await checkpoints.wipe(() => [checkpoint]);
  expect(await digestsIn(checkpoint)).toEqual(before);
  await checkpoints.remove(checkpoint);
  put('object-1', { text: textOf(1) });
  await applyAndMove();
  await checkpoints.wipe(() => []);
  expect([0, 10, 20, 30, 1].map((number) => copiesOf(textOf(number), /./))).toEqual([0, 0, 0, 0, 1]);
  expectSameRows();
});

test('a corrupt piece is reported, and no new version gets it', async () => {
  for (const step of numbers(0, 3)) put('a', { step, text: textOf(0) });
  await applyAndMove();
  const path = filesIn(root, VALUE_FILES)[0]!;
  writeFileSync(path, readFileSync(path).fill(0, 7, 8));
  stores.onCorruption = jest.fn();
  Array.from(stores.verify(100_000));
  expect(stores.onCorruption).toHaveBeenCalledWith(GROUP, expect.any(StateCorruption));
  for (const key of valueKeys()) expect(() => store.get(key)).toThrow(StateCorruption);
  put('a', { step: 3, text: textOf(0) });
  const [key, value] = [...group.store.scan(VALUE_RANGES[0]!)].at(-1)!;
  store.write({ puts: [[key, value]], deletes: [] });
  await store['mover'].move([key]);
  expect(store.referenceIn(key, store.tables.get(key)!)).toBeDefined();
  expect(store.get(key)).toEqual(value);
});

const { seed: firstSeed, numRuns } = propertyRuns(1, 20);
test.each(numbers(firstSeed, firstSeed + numRuns))('random work changes no row (seed %d)', async (seed) => {
  const random = seededRandom(seed);
  const checkpoint = join(root, 'checkpoint');
  let inCheckpoint: string[] | undefined;
  const memberOf = (number: number): string =>
    number % 3 === 0 ? `"${number}\\`.repeat(800) : textOf(number, [900, 2_046, 5_000][number % 4]);
  const write = (): void => {
    const members = numbers(0, random(4) === 0 ? 14 : 3).map((at) => [
      at,
      memberOf(at + (random(4) === 0 ? random(9) : 0)),
    ]);
    put(`object-${random(3)}`, Object.fromEntries(members), random(4) === 0 ? 'other' : NS);
  };
  const actions: (() => unknown)[] = [
    () => store['mover'].move(valueKeys().filter(() => random(3) > 0)),
    applyAndMove,
    applyAndMove,
    dropHistory,
    () => erase(`object-${random(3)}`),
    async () => {
      const chosen = new Set([...store.files.sizes.keys()].filter(() => random(2) === 0));
      await store['mover'].emptying(chosen, async () => {
        for (const key of valueKeys()) await store['mover'].move([key]);
      });
      await store.flush();
      for (const file of chosen) await store['mover'].exclusively(() => store.files.remove(file));
    },
    async () => {
      await checkpoints.remove(checkpoint);
      await store.checkpoint(checkpoint);
      inCheckpoint = digestsOf(store);
    },
    async () => {
      await copyTables();
      await checkpoints.wipe(() => [checkpoint]);
    },
    async () => {
      await store.close();
      await open();
    },
  ];
  put('object-0', {});
  for (let step = 0; step < 40; step++) {
    // The test empties the files itself, and only one pass may run at a time.
    store['collector'].stop();
    for (let count = random(6); count > 0; count--) write();
    applyLog();
    await actions[random(actions.length)]!();
    applyLog();
    expectSameRows();
  }
  if (inCheckpoint) expect(await digestsIn(checkpoint)).toEqual(inCheckpoint);
});
