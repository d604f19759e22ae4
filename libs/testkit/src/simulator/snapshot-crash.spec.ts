import { META_GROUP, type LogEntry, type LogIndex } from '#contracts';
import {
  DEFAULT_GROUP,
  rollForward,
  type SnapshotPart,
  type SnapshotRecord,
  type StateStore,
} from '#replication';
import { storedName } from '#snapshots';
import { openDump, rowsOfPiece } from '#state-machine';
import { MemoryStateStore } from '../memory-state-store';
import { sha256 } from '../state-replay';
import { LoneNode, SNAPSHOT_FOLDER, type NodeRun } from './lone-node';

const NS = 'agent://test';
/** Small enough that each trim removes several segments. */
const SEGMENT_BYTES = 2_048;
const OBJECTS = 8;
const ENTRY_BYTES = 1 << 20;
const SEED = Number(process.env['SNAPSHOT_CRASH_SEED'] ?? 20261127);
const FATES = 2;
/** Longer than a node waits for the parts of a snapshot. */
const ABANDONED_MS = 700_000;

/** The data that the node has acknowledged, and the write in progress. */
class Promised {
  readonly objects = new Map<string, number>();
  /** A write that may or may not have taken effect. */
  asked: { readonly id: string; readonly value: number } | undefined;
  readonly snapshots: SnapshotRecord[] = [];
  /** The newest snapshot that the log was trimmed to. */
  trimmedTo: SnapshotRecord | undefined;

  matches(found: ReadonlyMap<string, number>): boolean {
    const { objects, asked } = this;
    const withAsked = asked === undefined ? objects : new Map(objects).set(asked.id, asked.value);
    return [objects, withAsked].some((state) => text(state) === text(found));
  }
}

const text = (objects: ReadonlyMap<string, number>): string => JSON.stringify([...objects].sort());

async function put({ node }: NodeRun, promised: Promised, id: string, value: number): Promise<void> {
  promised.asked = { id, value };
  const body = JSON.stringify({ value, text: 'x'.repeat(300) });
  const operation = { op: 'put', id, type: 'thing', bodyJson: body, tags: {}, parents: [] } as const;
  const outcome = await node.engine.write(
    { kind: 'write', ns: NS, operations: [operation] },
    { timeoutMs: 60_000 },
  );
  if (outcome.kind === 'rejected') throw new Error(outcome.detail);
  promised.objects.set(id, value);
  promised.asked = undefined;
}

async function snapshot({ node }: NodeRun, promised: Promised): Promise<SnapshotRecord> {
  const record = await node.engine.snapshots.take();
  promised.snapshots.push(record);
  return record;
}

async function trim({ node }: NodeRun, promised: Promised, record: SnapshotRecord): Promise<number> {
  promised.trimmedTo = record;
  const { snapshots } = node.engine;
  return (await snapshots.trim(await snapshots.planTrim(record.snapshotId, false))).length;
}

/** Writes objects, takes two snapshots, and trims the log to each, with more writes in between. */
async function workload(run: NodeRun, promised: Promised): Promise<number> {
  let value = 0;
  let removed = 0;
  const writes = async (count: number): Promise<void> => {
    for (let at = 0; at < count; at++) await put(run, promised, `o${value % OBJECTS}`, ++value);
  };
  await writes(12);
  const older = await snapshot(run, promised);
  await writes(6);
  removed += await trim(run, promised, older);
  await writes(3);
  const newer = await snapshot(run, promised);
  await writes(3);
  removed += await trim(run, promised, newer);
  await writes(2);
  return removed;
}

async function objectsOf({ node }: NodeRun): Promise<Map<string, number>> {
  const request = { kind: 'list', ns: NS, limit: 100 } as const;
  const response = await node.engine.read(request, {
    consistency: { kind: 'linearizable' },
    timeoutMs: 60_000,
  });
  if (response.outcome.kind !== 'page') throw new Error(`a list returned ${response.outcome.kind}`);
  return new Map(response.outcome.objects.map(valueOf));
}

function valueOf(json: Uint8Array): readonly [id: string, value: number] {
  const { id, body } = JSON.parse(Buffer.from(json).toString()) as { id: string; body: { value: number } };
  return [id, body.value];
}

/**
 * Checks that listed snapshots are complete, acknowledged ones are listed, and those that no trim affected can be
 * rolled forward to the current state.
 */
async function expectSnapshots(run: NodeRun, promised: Promised): Promise<void> {
  const listed = run.archive.records();
  const ids = listed.map(({ snapshotId }) => snapshotId);
  expect(ids).toEqual(expect.arrayContaining(promised.snapshots.map(({ snapshotId }) => snapshotId)));
  const now = await objectsOf(run);
  const oldestKept = promised.trimmedTo?.parts.find(({ group }) => group === DEFAULT_GROUP)?.index ?? 0;
  for (const { snapshotId, parts } of listed) {
    expect(parts.map(({ group }) => group)).toEqual([META_GROUP, DEFAULT_GROUP]);
    for (const part of parts) {
      const store = new MemoryStateStore();
      const onPiece = (bytes: Uint8Array) =>
        Promise.resolve(store.write({ puts: [...rowsOfPiece(bytes)], deletes: [] }));
      expect(await run.archive.read(snapshotId, part, sha256, onPiece)).toBe('intact');
      if (part.group !== DEFAULT_GROUP || part.index < oldestKept) continue;
      await rollForward({
        store,
        digest: sha256,
        entries: entriesAfter(run, part),
        target: { kind: 'latest' },
      });
      expect(text(dumped(store))).toBe(text(now));
    }
  }
}

/**
 * Checks that there are no other snapshot files. After a start, the node takes a snapshot again whose log entry it
 * finds. If the state of a group is already past that entry, the parts remain incomplete. The node abandons the
 * snapshot after a while and deletes its files.
 */
async function expectNothingElse(host: LoneNode, { archive }: NodeRun): Promise<void> {
  const names = archive
    .records()
    .flatMap(({ snapshotId, parts }) => parts.map((part) => storedName(snapshotId, part)));
  const stray = (): readonly string[] =>
    host.disk.list(SNAPSHOT_FOLDER).filter((name) => name !== 'MANIFEST' && !names.includes(name));
  if (stray().length > 0) {
    host.passTime(ABANDONED_MS);
    // Removals run one after the other, so this one waits for those that the timeout has started.
    await host.drive(archive.discard('none'));
  }
  expect(stray()).toEqual([]);
  const expected = /^the snapshot snap-\d was not taken: (group \d has passed|some of its parts were not)/;
  expect(host.warnings.filter((warning) => !expected.test(warning))).toEqual([]);
}

function entriesAfter({ log }: NodeRun, { group, index }: SnapshotPart): readonly LogEntry[] {
  const state = log.state(group);
  if (state === undefined) throw new Error(`the log has no group ${group}`);
  const [low, high] = [(index + 1) as LogIndex, (state.lastIndex + 1) as LogIndex];
  return low === high ? [] : log.entries(group, low, high, ENTRY_BYTES);
}

function dumped(store: StateStore): Map<string, number> {
  const dump = openDump(store, { ns: NS });
  return new Map(dump.next(ENTRY_BYTES).map(valueOf));
}

const segmentsOf = (host: LoneNode): number =>
  host.disk.list('wal').filter((name) => name.endsWith('.wal')).length;

/**
 * Goal: an interrupted snapshot or trim loses no acknowledged data, lists no partial snapshot, and removes no entry
 * that the snapshot lacks. Method: a real node over a simulated disk is interrupted after each operation, by a kill
 * or by a power loss that loses, keeps or tears unsynced data. Its next start is interrupted too.
 */
test('a node recovers from an interruption after every disk operation of snapshots and trims', async () => {
  const whole = new LoneNode(SEED, SEGMENT_BYTES);
  whole.hasCheckpoints = true;
  const first = await whole.drive(whole.boot());
  const begun = whole.disk.history.length;
  const removed = await whole.drive(workload(first as NodeRun, new Promised()));
  expect(removed).toBeGreaterThan(4);
  const total = whole.disk.history.length;
  for (let operations = begun; operations <= total; operations++) {
    const fate = operations % FATES;
    try {
      await cutOff(operations, fate);
    } catch (cause) {
      const where = `after operation ${operations} of ${total}, fate ${fate}`;
      throw new Error(`SNAPSHOT_CRASH_SEED=${SEED}, ${where}`, { cause });
    }
  }
}, 600_000);

async function cutOff(operations: number, fate: number): Promise<void> {
  const host = new LoneNode(SEED + operations * FATES + fate, SEGMENT_BYTES);
  // The part of the meta group is still a file of rows.
  host.hasCheckpoints = true;
  const promised = new Promised();
  const run = await host.drive(host.boot());
  await host.drive(workload(run as NodeRun, promised), operations);
  await host.crash(fate > 0);
  const before = host.disk.history.length;
  await host.drive(host.boot(), before + ((operations * 7) % 12));
  await host.crash(fate > 0);

  const again = await host.drive(host.boot());
  if (again === undefined) throw new Error('the node did not start');
  const found = await host.drive(objectsOf(again));
  if (found === undefined || !promised.matches(found)) {
    throw new Error(`found ${text(found ?? new Map())}, acknowledged ${text(promised.objects)}`);
  }
  await host.drive(expectSnapshots(again, promised));
  await expectNormalWork(host, again, promised);
}

/** The node continues normally: the next trim completes the interrupted one. */
async function expectNormalWork(host: LoneNode, run: NodeRun, promised: Promised): Promise<void> {
  promised.asked = undefined;
  const found = (await host.drive(objectsOf(run))) as Map<string, number>;
  promised.objects.clear();
  for (const [id, value] of found) promised.objects.set(id, value);
  await host.drive(put(run, promised, 'last', 1));
  const record = (await host.drive(snapshot(run, promised))) as SnapshotRecord;
  await host.drive(trim(run, promised, record));
  expect(segmentsOf(host)).toBeLessThanOrEqual(3);
  const floor = run.log.state(DEFAULT_GROUP)?.floorIndex;
  expect(floor).toBe(record.parts.find(({ group }) => group === DEFAULT_GROUP)?.index);
  await host.drive(expectSnapshots(run, promised));
  await expectNothingElse(host, run);
}
