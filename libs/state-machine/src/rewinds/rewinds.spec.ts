/** Goal: a rewind restores exactly one moment, whatever runs between its steps. Method: real commands on a state in memory. */
import { type Command, type CommitSeq, type Operation, type PutOperation, RUN_IDS } from '#contracts';
import {
  listOf,
  MeteredGroup,
  rewind,
  rewindCommand,
  SeededStream,
  sendRun,
  startAndWait,
  startRun,
  stepRewind,
  strandedRuns,
} from '#testkit';
import { evaluateRead, exportRows, isReadLocked, nextRowErasure, readRewind, Rules, Table } from '../index';
import { tableRange } from '../store/keys';

const NS = 'shop';
const COMPACT_ALL: Command = { kind: 'compact', retentionMs: 0, retentionCommits: 0, limit: 10_000 };
/** Too many for one step. */
const MANY = 2_500;

let group: MeteredGroup;
beforeEach(() => {
  group = new MeteredGroup();
  group.succeed({ kind: 'rules', version: Rules.budget });
});

function put(id: string, body: unknown, fields: Partial<PutOperation> = {}): Operation {
  return { op: 'put', id, type: 't', bodyJson: JSON.stringify(body), tags: {}, parents: [], ...fields };
}
const deletion = (id: string): Operation => ({ op: 'delete', id });

function write(...operations: readonly Operation[]): number {
  group.succeed({ kind: 'write', ns: NS, operations, withCreatedAt: true, countsHistory: true });
  return group.commitSeq;
}

const writeMany = (body: string): number => write(...listOf(MANY, (at) => put(`o${at}`, body)));
const bodies = () => Object.fromEntries(group.objects(NS).map(({ id, body }) => [id, body]));
const distinctBodies = () => [...new Set(Object.values(bodies()))];
const ownRows = () => [
  ...group.store.scan({ gte: Uint8Array.of(Table.rewinds), lt: Uint8Array.of(Table.streams) }),
];

it.each([1, 2, 3])('returns to any moment of a random history with rewinds, seed %i', (seed) => {
  const random = new SeededStream(seed);
  const moments = [{ seq: 0, bodies: bodies() }];
  for (let count = 0; count < 300; count++) {
    const id = `o${random.below(6)}`;
    const before = bodies();
    if (random.chance(0.8)) {
      write(id in before && random.chance(0.4) ? deletion(id) : put(id, random.below(3)));
    } else {
      const moment = random.pick(moments);
      const { added, changed, removed } = rewind(group, NS, moment.seq);
      expect(bodies()).toEqual(moment.bodies);
      const differing = Object.keys({ ...before, ...moment.bodies }).filter(
        (key) => before[key] !== moment.bodies[key],
      );
      expect(added + changed + removed).toBe(differing.length);
    }
    moments.push({ seq: group.commitSeq, bodies: bodies() });
  }
  expect(ownRows()).toEqual([]);
});

it('restores all fields, the spelling of numbers, and the order of the commits', () => {
  const fields = { tags: { b: '1', a: '2' }, parents: ['p'], attempts: 2, notBeforeMs: 1, ttlSeconds: 60 };
  write(put('z', 0, { ...fields, bodyJson: '[1.0,12345678901234567890]' }));
  const good = write(put('a', 0));
  write(deletion('a'), deletion('z'));
  rewind(group, NS, good);
  const compared = { ns: NS, fromSeq: good, toSeq: group.commitSeq, limit: 9, withRenewals: true } as const;
  expect(evaluateRead(group.store, { kind: 'differences', ...compared })).toMatchObject({ objects: [] });
  expect(group.objects(NS)).toMatchObject([{ id: 'a', merge_order: 1 }, { id: 'z' }]);
});

it('keeps renewals, and brings back nothing that has expired', () => {
  const minute = { ttlSeconds: 60 };
  const good = write(...['expired', 'renewed', 'permanent'].map((id) => put(id, 'good', minute)));
  group.nowMs += 50_000;
  write(put('renewed', 'bad', minute), put('permanent', 'bad'));
  group.nowMs += 20_000;
  group.expireDue();
  expect(rewind(group, NS, good)).toMatchObject({ changed: 1, removed: 1, expired: 2 });
  expect(bodies()).toEqual({ renewed: 'good' });
});

it('lets the deleted parts of a conversation outlive its renewed head, and extends no other object', () => {
  const [head, part] = ['chat/head', 'chat/log/g/chunk/0'];
  const minute = { ttlSeconds: 60 };
  const good = write(...[head, part, 'expired/head', 'code'].map((id) => put(id, 'good', minute)));
  group.nowMs += 50_000;
  write(put(head, 'bad', minute), deletion(part), deletion('code'));
  group.nowMs += 20_000;
  group.expireDue();
  rewind(group, NS, good);
  group.nowMs += 39_000;
  group.expireDue();
  expect(bodies()).toEqual({ [head]: 'good', [part]: 'good' });
});

it("keeps the marker by which an erasure finds a thread's stream", () => {
  write(put('thread/a/x/photo', 0, { type: 'langgraph.stream' }), put('thread/a/c//~', 0));
  rewind(group, NS, 0);
  expect(bodies()).toEqual({ 'thread/a/x/photo': 0 });
});

describe('a thread with a value in a stream', () => {
  const VALUE = { type: 'langgraph.value' };
  const streams = (op: 'create' | 'delete', id: string, ttlSeconds?: number): void => {
    const data = new Uint8Array(0);
    const create = { op: 'create', id, contentType: 'a/b', data, isClosed: false, ttlSeconds } as const;
    group.succeed({ kind: 'streams', ns: NS, operations: [op === 'create' ? create : { op, id }] });
  };

  /** Writes the head first, so that the history has it before the value. */
  function replaceValue(thread: string, stream: string): void {
    write(put(`thread/${thread}/c//~`, 'bad'));
    write(deletion(`thread/${thread}/v//${stream}`), put(`thread/${thread}/v//new`, { data: '' }, VALUE));
  }

  function writeThread(thread: string, stream: string, ttlSeconds?: number): number {
    streams('create', stream, ttlSeconds);
    const value = put(`thread/${thread}/v//${stream}`, { stream }, { ttlSeconds, ...VALUE });
    return write(put(`thread/${thread}/c//~`, 'good'), value);
  }

  it('stays as it is if that stream is gone, however many steps are between its objects', () => {
    writeThread('pruned', 'gone');
    writeThread('whole', 'kept');
    const good = writeMany('good');
    write(put('thread/pruned/c//first!', 'bad'));
    writeMany('bad');
    replaceValue('pruned', 'gone');
    replaceValue('whole', 'kept');
    streams('delete', 'gone');
    const pruned = group.objects(NS, 'thread/pruned/');
    const report = rewind(group, NS, good);
    expect(group.objects(NS, 'thread/pruned/')).toEqual(pruned);
    expect(group.objects(NS, 'thread/whole/').map(({ body }) => body)).toEqual(['good', { stream: 'kept' }]);
    expect(report).toMatchObject({ added: 1, changed: MANY + 1, removed: 1 });
    expect(report).toMatchObject({ skippedThreads: ['thread/pruned'], hasMoreSkippedThreads: false });
    expect(ownRows()).toEqual([]);
  });

  it('is reported without a row that has its name', () => {
    const good = writeThread('grace', 'gone');
    write(deletion('thread/grace/c//~'), deletion('thread/grace/v//gone'));
    streams('delete', 'gone');
    expect(rewind(group, NS, good)).toMatchObject({ added: 0, skippedThreads: ['thread/grace'] });
    const records = group.store.scan({
      gte: Uint8Array.of(Table.idempotencyRecords),
      lt: Uint8Array.of(Table.erasures),
    });
    expect(Buffer.concat([...records].flat()).toString()).not.toContain('grace');
  });

  it('keeps that stream for as long as the returned value', () => {
    const good = writeThread('a', 'kept', 60);
    replaceValue('a', 'kept');
    group.nowMs += 50_000;
    rewind(group, NS, good);
    group.nowMs += 50_000;
    group.expireDue();
    expect(bodies()).toMatchObject({ 'thread/a/v//kept': { stream: 'kept' } });
    expect([...group.store.scan(tableRange(Table.streams))]).toHaveLength(1);
  });
});

it('ends with an error instead of stopping the replica if one of its writes is rejected', () => {
  const command = rewindCommand(NS, write(put('a', 'good')));
  write(put('a', 'bad'));
  group.succeed(command);
  while (readRewind(group.store, NS)?.phase !== 'planned') stepRewind(group, NS);
  // A second row for the same object makes the write invalid.
  const [key, value] = [...group.store.scan(tableRange(Table.rewindPlans))][0]!;
  group.store.write({ puts: [[key.with(-1, 1), value]], deletes: [] });
  while (stepRewind(group, NS));
  expect(group.apply({ ...command, atSeq: undefined }).outcome).toMatchObject({ code: 'conflict' });
  expect(ownRows()).toEqual([]);
  write(put('a', 'unlocked'));
});

it('locks its namespace and keeps its history until the last step', () => {
  const good = writeMany('good');
  writeMany('bad');
  const refused: readonly Command[] = [
    { kind: 'write', ns: NS, operations: [put('o1', 'between')] },
    { kind: 'erasure', ns: NS, filter: {} },
    { kind: 'trim', ns: NS, retentionBytes: 0, limit: 10_000, limitBytes: 1e9 },
  ];
  let mixtures = 0;
  rewind(group, NS, good, () => {
    if (!readRewind(group.store, NS)) return;
    mixtures += distinctBodies().length - 1;
    expect(isReadLocked(group.store, { kind: 'get', ns: NS, id: 'o1' })).toBe(true);
    for (const command of refused) expect(group.apply(command).outcome).toMatchObject({ code: 'not_ready' });
    group.succeed({ kind: 'write', ns: 'other', operations: [put('o1', 0)] });
    group.apply(COMPACT_ALL);
  });
  expect(mixtures).toBeGreaterThan(0);
  expect(distinctBodies()).toEqual(['good']);
  group.succeed(COMPACT_ALL);
  expect(group.apply(rewindCommand(NS, good)).outcome).toMatchObject({ code: 'compacted' });
});

it('continues in the group to which its namespace moves', () => {
  const command = rewindCommand(NS, writeMany('good'));
  writeMany('bad');
  group.succeed(command);
  while (distinctBodies().length === 1) stepRewind(group, NS);
  const { rows } = exportRows(group.store, NS, undefined, 8_000_000);
  const ownership = {
    kind: 'ownership',
    ns: NS,
    generation: 1,
    seqFloor: group.commitSeq as CommitSeq,
  } as const;
  group = new MeteredGroup(undefined, group.nowMs);
  group.succeed({ ...ownership, state: 'loading' });
  group.succeed({ kind: 'import', ns: NS, generation: 1, rows });
  group.succeed({ ...ownership, state: 'owned' });
  while (stepRewind(group, NS));
  expect(distinctBodies()).toEqual(['good']);
  expect(group.succeed(command)).toMatchObject([{ report: { changed: MANY } }]);
});

it('changes nothing after a refusal, and a retry begins again', () => {
  const command = rewindCommand(NS, write(put('a', 'good')));
  write(put('a', 'bad'));
  sendRun(group, NS, { id: 'queued' });
  const before = group.objects(NS);
  group.succeed(command);
  while (stepRewind(group, NS, { code: 'storage_full', detail: 'no room', extras: {} }));
  expect(group.apply({ ...command, atSeq: undefined }).outcome).toMatchObject({ code: 'storage_full' });
  expect(group.objects(NS)).toEqual(before);
  expect(ownRows()).toEqual([]);
  expect(group.succeed(command)).toEqual([{ kind: 'rewinding' }]);
});

it('waits for an erasure, and leaves its data erased', () => {
  const good = write(put('ada', 'good'), put('bo', 'secret'));
  write(deletion('ada'), deletion('bo'));
  group.succeed({ kind: 'erasure', ns: NS, filter: { prefix: 'bo' } });
  const step = { kind: 'erasureStep', ns: NS, id: group.commitSeq, limit: 9, limitBytes: 1e6 } as const;
  expect(group.apply(rewindCommand(NS, good)).outcome).toMatchObject({ code: 'not_ready' });
  while (nextRowErasure(group.store, 1)) group.succeed(step);
  rewind(group, NS, good);
  expect(bodies()).toEqual({ ada: 'good' });
});

it('keeps all runs, and stops the unfinished ones with its reason', () => {
  const children = listOf(300, (at) => ({ type: 'child', name: `${at}`, inputJson: '0' }) as const);
  // The id of the parent sorts before those of its children.
  startAndWait(group, startRun(group, NS, { id: '0' }), children);
  startRun(group, NS, { id: 'running' });
  sendRun(group, NS, { id: 'delayed', delayMs: 60_000 });
  const report = rewind(group, NS, 0, () => group.expireDue());
  expect(report).toMatchObject({ stoppedRuns: 303, removed: 0, streams: [] });
  const ends = group.objects(NS, RUN_IDS.run).map(({ body }) => [body['status'], body['error']].join());
  expect(new Set(ends)).toEqual(new Set(['stopped,its namespace was rewound']));
  expect(evaluateRead(group.store, { kind: 'lease', ns: NS, key: `${RUN_IDS.queue}running` }).kind).toBe(
    'absent',
  );
  expect(strandedRuns(group, NS)).toEqual([]);
});
