import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { encodeCommand } from '#codec';
import { EntryKind, type GroupId, type LogIndex, type NodeName, type Term } from '#contracts';
import { catalogOf } from './catalog';
import { encodeCheckpoint, heldAt, lastCompleteMs, readCheckpoint, type Checkpoint } from './checkpoint';
import { readHistory } from './histories';
import { checkpointKey, pieceKey, segmentKey } from './keys';
import { openTarget } from './location';
import { RestorePoints } from './restore-points';
import { encodeSegment } from './segment';
import type { BackupTarget } from './target';

const CLUSTER = 'c0ffee';
const ms = (minutes: number): number => minutes * 60_000;

/** Goal: exactly the moments that the stored objects prove are restorable. Method: objects in a real folder. */
describe('the restore points of a backup', () => {
  let folder: string;
  let target: BackupTarget;
  beforeEach(async () => {
    folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-backup-'));
    target = openTarget({ folder });
    await snapshot(0, 5, 10);
    await snapshot(1, 5, 10);
  });
  afterEach(() => rm(folder, { recursive: true }));

  function snapshot(group: number, index: number, minute: number): Promise<void> {
    const name = { snapshotId: `snap-${minute}`, createdMs: ms(minute), index: index as LogIndex };
    return target.put(pieceKey(CLUSTER, group as GroupId, name, 0, 1), Buffer.from('part'));
  }

  async function entry(group: number, at: number, minute: number): Promise<void> {
    const index = at as LogIndex;
    const data = encodeCommand({ kind: 'expire', limit: 1 }, ms(minute));
    const segment = await encodeSegment([{ index, term: 1 as Term, kind: EntryKind.normal, data }]);
    await target.put(segmentKey(CLUSTER, group as GroupId, index, index), segment);
  }

  const history = async () => readHistory(target, catalogOf(await target.list(''))[0]!);
  const segment = (group: number, index: number) =>
    segmentKey(CLUSTER, group as GroupId, index as LogIndex, index as LogIndex);

  /** `rounds` lists the groups that the region held at some minutes. */
  async function read(marks: number[][], rounds: Record<number, number[]> = { 10: [0, 1] }) {
    const groups = marks.map(([group, index, minute]) => ({ group, index, timeMs: ms(minute!) }));
    let held: Checkpoint['held'];
    for (const [minute, ids] of Object.entries(rounds))
      held = heldAt(held, new Map(ids.map((id) => [id as GroupId, []])), ms(+minute));
    const node = { name: 'a' as NodeName, region: 'local' };
    await target.put(
      checkpointKey(CLUSTER, 'a'),
      encodeCheckpoint({ node, groups, held } as unknown as Checkpoint),
    );
    const { points } = await history();
    for (const { fromMs, untilMs } of points.ranges) {
      const times = [fromMs - 1, fromMs, untilMs, untilMs + 1];
      expect(times.map((timeMs) => points.at(timeMs) !== undefined)).toEqual([false, true, true, false]);
    }
    const ranges = points.ranges.map(
      ({ fromMs, untilMs }) => `${Math.round(fromMs / ms(1))}-${Math.round(untilMs / ms(1))}`,
    );
    const basesAt = (minute: number) => points.at(ms(minute))?.runs.map(({ base }) => base.index);
    return { points, ranges, basesAt };
  }

  test('include the quiet time before a gap, and continue from the snapshot after it', async () => {
    await snapshot(1, 9, 40);
    // prettier-ignore
    const { ranges, basesAt } = await read([[0, 5, 50], [1, 5, 30], [1, 9, 50]]);
    expect(ranges).toEqual(['10-30', '40-50']);
    expect([basesAt(29), basesAt(35), basesAt(45)]).toEqual([[5, 5], undefined, [5, 9]]);
  });

  test('reach the last entry before a gap that an earlier release left without a mark', async () => {
    await entry(1, 6, 20);
    await snapshot(1, 9, 40);
    // prettier-ignore
    expect((await read([[0, 5, 50], [1, 9, 50]], {})).ranges).toEqual(['10-20', '40-50']);
  });

  test('end with the group that lags behind, whose end does not hold back the others', async () => {
    await entry(0, 6, 45);
    // prettier-ignore
    const { ranges, points } = await read([[0, 6, 50], [1, 5, 30]]);
    expect(ranges).toEqual(['10-30']);
    expect(points.end()).toMatchObject({ timeMs: ms(30), runs: [{ through: 6 }, { through: 5 }] });
  });

  test('name the groups that end earlier or are missing, and keep the last complete moment', async () => {
    // prettier-ignore
    const { points } = await read([[0, 5, 50], [1, 5, 30]], { 40: [0, 1], 41: [0, 1, 2] });
    const earlier = [{ group: 1, asOfMs: ms(30) }];
    expect(points.end()?.gaps).toEqual({ missing: [2], earlier });
    expect(points.partlyAt(ms(35))?.gaps).toEqual({ missing: [], earlier });
    expect([points.at(ms(35)), points.partlyAt(ms(51))]).toEqual([undefined, undefined]);
    expect(lastCompleteMs([await readCheckpoint(target, checkpointKey(CLUSTER, 'a'))])).toBe(ms(30));
  });

  test('name a group that has lost an object before its newest mark, but not one whose upload was interrupted', async () => {
    for (const index of [6, 7, 9]) await entry(1, index, 20 + index);
    // prettier-ignore
    expect((await read([[0, 5, 50], [1, 7, 50]])).points.end()?.cutShort).toEqual([]);
    await target.remove(segment(1, 7));
    expect((await history()).points.end()).toMatchObject({ cutShort: [1], runs: [{}, { through: 6 }] });
  });

  test.each(['is cut', 'is missing'])(
    'reach the last entry if the checkpoint %s, unless the log has lost one',
    async (how) => {
      for (const index of [6, 7, 8]) await entry(1, index, 20 + index);
      if (how === 'is cut') await target.put(checkpointKey(CLUSTER, 'a'), Buffer.from('{"format":1,"no'));
      const intact = await history();
      expect(intact.points.end()).toMatchObject({ cutShort: [], runs: [{ through: 5 }, { through: 8 }] });
      const withoutLast = await RestorePoints.read(target, intact, new Set([segment(1, 8)]));
      expect(withoutLast.end()?.cutShort).toEqual([1]);
      await target.remove(segment(1, 7));
      expect((await history()).points.end()?.cutShort).toEqual([1]);
    },
  );

  test('end where a group begins that is not uploaded yet', async () => {
    // prettier-ignore
    const marks = [[0, 5, 50], [1, 5, 50]];
    const rounds = { 20: [0, 1], 30: [0, 1, 2] };
    expect((await read(marks, rounds)).ranges).toEqual(['10-20']);
    await entry(2, 2, 25);
    expect((await read([...marks, [2, 2, 50]], rounds)).ranges).toEqual(['10-50']);
  });

  test('continue after a group has ended, and need it only before', async () => {
    await snapshot(0, 9, 40);
    for (const index of [6, 7, 8, 9]) await entry(0, index, 35);
    // prettier-ignore
    const { ranges, basesAt } = await read([[0, 9, 50], [1, 5, 30]], { 30: [0, 1], 31: [0] });
    expect(ranges).toEqual(['10-50']);
    expect([basesAt(20), basesAt(45)]).toEqual([[5, 5], [9]]);
  });
});
