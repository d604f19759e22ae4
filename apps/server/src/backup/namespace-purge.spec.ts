import { createReadStream } from 'node:fs';
import { mkdir, mkdtemp, readFile, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import {
  basesOf,
  decodeSegment,
  downloadPart,
  encodeSegment,
  endOfLog,
  listGroup,
  openTarget,
  segmentKey,
  storedEntries,
  uploadPart,
  withOperations,
  type BackupTarget,
} from '#backup';
import { encodeCommand } from '#codec';
import {
  EntryKind,
  type Command,
  type CommitSeq,
  type GroupId,
  type LogEntry,
  type LogIndex,
  type Term,
} from '#contracts';
import { beginState, rollForward, type StateStore } from '#replication';
import { openArchive, partName, readPart } from '#snapshots';
import { RowsOfNamespace, StatePieces, readApplied, rowsOfPiece } from '#state-machine';
import { DEFAULT_STATE_MEMORY } from '#storage';
import { MemoryStateStore, seededRandom, sha256 as digest } from '#testkit';
import { nodeDisk } from '#wal';
import { NamespacePurge, isRemoved } from './namespace-purge';

const CLUSTER = 'c0ffee';
const GROUP = 1 as GroupId;
const NAMESPACES = ['bank', 'eu', 'asia'];
const ENTRIES = 150;
const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

type Rows = readonly (readonly [Uint8Array, Uint8Array])[];
const rowsOf = (store: StateStore): Rows => [
  ...store.scan({ gte: Uint8Array.of(0), lt: Uint8Array.of(0xfe) }),
];

function newStore(): StateStore {
  const store = new MemoryStateStore();
  beginState(store, [], digest);
  return store;
}

/** Returns rows as text, without those of some namespaces. */
function textOf(rows: Rows, without: readonly string[] = []): string {
  const filters = without.map((ns) => new RowsOfNamespace(ns));
  for (const filter of filters) for (const [key, value] of rows) filter.learn(key, value);
  return rows
    .filter(([key]) => !filters.some((filter) => filter.has(key)))
    .map((row) => row.map(hex).join('='))
    .join('\n');
}

/**
 * Goal: after the purge of a namespace, every entry of the backup restores the state that it did before, without that
 * namespace. Method: a random log in which all namespaces compete for positions, expiry and compaction.
 */
describe('the purge of a namespace from a backup', () => {
  let folder: string;
  let target: BackupTarget;
  /** The rows after each entry. */
  let states: Map<number, Rows>;
  beforeEach(async () => {
    folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-purge-'));
    await mkdir(path.join(folder, 'target'));
    target = openTarget({ folder: path.join(folder, 'target') });
    states = new Map();
  });
  afterEach(() => rm(folder, { recursive: true }));

  /** Stores overlapping segments, except those that contain the entry `lost`, and a snapshot after every 60 entries. */
  async function backUp(seed: number, lost = 0): Promise<void> {
    const random = seededRandom(seed);
    const store = newStore();
    const log: LogEntry[] = [];
    const versions = new Map<string, CommitSeq>();
    for (let index = 2 as LogIndex; index <= ENTRIES; index++) {
      const [ns, id, kind] = [NAMESPACES[random(3)]!, `k${random(4)}`, random(8)];
      const put = {
        ...{ op: 'put', id, type: 'note', bodyJson: `"secret of ${ns}"`, tags: { of: ns }, parents: [] },
        ...(random(3) === 0 && { ttlSeconds: 1 + random(5) }),
        ...(random(2) === 0 && versions.has(ns + id) && { ifMatch: versions.get(ns + id) }),
      };
      const command = [
        { kind: 'expire', limit: 2 },
        { kind: 'compact', retentionMs: 20_000, retentionCommits: 15, limit: 3 },
        { kind: 'lease', ns, action: 'acquire', key: id, owner: `secret of ${ns}`, ttlMs: 3_000 },
      ][kind] ?? { kind: 'write', ns, operations: [put], idempotency: { key: `${index}`, fingerprint: 'f' } };
      const entry = {
        index,
        term: 2 as Term,
        kind: EntryKind.normal,
        data: encodeCommand(command as Command, index * 700),
      };
      const before = readApplied(store).commitSeq;
      const { commitSeq } = await rollForward({
        store,
        digest,
        entries: [entry],
        target: { kind: 'latest' },
      });
      if (kind > 2 && commitSeq > before) versions.set(ns + id, commitSeq);
      log.push(entry);
      states.set(index, rowsOf(store));
      if (index % 60 === 0) await uploadSnapshot(store);
    }
    for (let at = 0; at < log.length; at += 11) {
      const entries = log.slice(at, at + 11 + random(4));
      if (entries.some(({ index }) => index === lost)) continue;
      await target.put(
        segmentKey(CLUSTER, GROUP, entries[0]!.index, entries.at(-1)!.index),
        await encodeSegment(entries),
      );
    }
  }

  async function uploadSnapshot(store: StateStore): Promise<void> {
    const { appliedIndex: index, appliedTerm: term, commitSeq } = readApplied(store);
    const [snapshotId, dir] = [`snap-${index}`, path.join(folder, `snapshot-${index}`)];
    const writer = (await openArchive({ dir, disk: nodeDisk })).begin(snapshotId, GROUP);
    const pieces = new StatePieces(store, digest);
    const piece = pieces.next();
    await writer.write(piece);
    await writer.finish({
      group: GROUP,
      index,
      term,
      commitSeq,
      rows: piece.rows,
      digest: pieces.digest,
    });
    const file = createReadStream(`${path.join(dir, partName(snapshotId, GROUP))}.tmp`);
    await uploadPart({ target, root: CLUSTER, group: GROUP }, { snapshotId, createdMs: index, index }, file);
  }

  async function remove(
    ns: string,
    through = target,
    onCorrupt: (keys: readonly string[]) => void = () => undefined,
  ) {
    await new NamespacePurge({
      ...{
        target: through,
        root: CLUSTER,
        ns,
        before: ENTRIES as LogIndex,
        onCorrupt,
        skippedEntries: '',
      },
      stored: await listGroup(target, CLUSTER, GROUP),
      folder: path.join(folder, 'work'),
      memory: DEFAULT_STATE_MEMORY,
      signal: new AbortController().signal,
    }).run();
  }

  /** Restores every entry from every base. Returns the number of states, and all bytes that a restore can read. */
  async function expectStates(without: readonly string[]): Promise<{ count: number; content: string }> {
    const stored = await listGroup(target, CLUSTER, GROUP);
    const content: Uint8Array[] = [];
    let count = 0;
    for (const { index, snapshot } of basesOf(stored)) {
      const store = newStore();
      const file = path.join(folder, 'part');
      const onPiece = (bytes: Uint8Array): void => {
        content.push(bytes);
        store.write({ puts: [...rowsOfPiece(bytes)], deletes: [] });
      };
      if (snapshot !== undefined) {
        await downloadPart(target, snapshot, file);
        await readPart({ disk: nodeDisk, path: file, digest, onPiece });
        await rm(file);
      }
      for await (const entries of storedEntries(target, stored, index, endOfLog(stored, index))) {
        for (const entry of entries) {
          await rollForward({ store, digest, entries: [entry], target: { kind: 'latest' } });
          expect(textOf(rowsOf(store))).toBe(textOf(states.get(entry.index)!, without));
          count++;
        }
      }
    }
    for (const { key } of stored.segments)
      content.push(...(await decodeSegment(await target.get(key), key)).map(({ data }) => data));
    return { count, content: Buffer.concat(content).toString('latin1') };
  }

  test.each([1, 2, 3])(
    'keeps every state of the others, also for a second namespace (seed %i)',
    async (seed) => {
      await backUp(seed, seed === 3 ? 80 : 0);
      const { count } = await expectStates([]);
      await remove('eu');
      await remove('asia');
      const after = await expectStates(['eu', 'asia']);
      expect(after.count).toBe(count);
      expect(new Set(after.content.match(/secret of (bank|eu|asia)/g))).toEqual(new Set(['secret of bank']));
    },
  );

  test.each([
    ['e*', ['eu']],
    ['*', NAMESPACES],
  ])('removes all namespaces of the pattern %s in one pass', async (pattern, matching) => {
    await backUp(3, 80);
    await remove(pattern);
    const { content } = await expectStates(matching);
    expect(NAMESPACES.filter((ns) => !content.includes(`secret of ${ns}`))).toEqual(matching);
  });

  test('changes no state until it is complete, and can be repeated after a failure', async () => {
    await backUp(4);
    let puts = 0;
    const failing = withOperations(target, {
      put: (key, bytes) => (++puts > 8 ? Promise.reject(new Error('outage')) : target.put(key, bytes)),
    });
    await expect(remove('eu', failing)).rejects.toThrow('outage');
    expect(isRemoved(await listGroup(target, CLUSTER, GROUP), 'eu', ENTRIES as LogIndex)).toBe(false);
    await expectStates([]);
    await remove('eu');
    expect(isRemoved(await listGroup(target, CLUSTER, GROUP), 'eu', ENTRIES as LogIndex)).toBe(true);
    await expectStates(['eu']);
    await expect(readFile(path.join(folder, 'work/base'))).rejects.toThrow('ENOENT');
  });

  test('stays in effect, and keeps every state, when its markers are lost', async () => {
    await backUp(6);
    const { count } = await expectStates([]);
    await remove('eu');
    const { leftovers } = await listGroup(target, CLUSTER, GROUP);
    const markers = (await target.list('')).filter((key) => /\/(checkpoints|removals)\//.test(key));
    expect(markers).toHaveLength(2);
    for (const key of [...leftovers, ...markers]) await target.remove(key);
    expect(await expectStates(['eu'])).toMatchObject({ count });
  });

  test('deletes and reports a corrupt object, and keeps the moments that do not need it', async () => {
    await backUp(5);
    const { key } = (await listGroup(target, CLUSTER, GROUP)).segments[7]!;
    await target.put(key, Buffer.from('secret of eu'));
    const reported: string[] = [];
    await expect(remove('eu', target, (keys) => reported.push(...keys))).rejects.toThrow(key);
    expect(reported).toEqual([key]);
    await remove('eu');
    const { count, content } = await expectStates(['eu']);
    expect(count).toBeGreaterThan(100);
    expect(content).not.toContain('secret of eu');
  });
});
